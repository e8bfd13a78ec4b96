package check

import (
	"net/netip"
	"testing"

	"stellar.io/stellar/internal/linux/feature"
)

// TestMissingTranslation checks that a repair is advised only if the kernel can take the table.
func TestMissingTranslation(t *testing.T) {
	t.Parallel()
	in := Inside{Who: "moby/web", Connected: ConnectedContainer{Name: "web", Address: netip.MustParseAddr("172.18.0.2"), LacksTranslation: true}}
	for missing, want := range map[feature.Feature]int{feature.Zones: 1, feature.Socket: 0} {
		var f Facts
		f.Machine.Missing = []feature.Missing{{Feature: missing}}
		j := judgement{f: f}
		j.connected(in)
		if len(j.found) != want {
			t.Errorf("without %s: %+v, want %d findings", missing.Name, j.found, want)
		}
	}
}
