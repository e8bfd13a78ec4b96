package dns

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"

	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/ipam"
)

func askDefault(z *Zone, name string) string {
	return values(z.ask(dns.Question{Name: name + ".default." + Domain, Qtype: dns.TypeA}, addr("172.16.0.9")).rrs)
}

// TestDoubtfulMachine: behind a dead relay, a container gives way to its replicas and keeps its name.
func TestDoubtfulMachine(t *testing.T) {
	t.Parallel()
	for _, p := range []monitor.Peer{{State: monitor.Dead, RelayDown: true}, {State: monitor.Unknown, Missing: true}} {
		z := someZone(true)
		z.setPeers(monitor.Snapshot{nodeB: p})
		if web, own := askDefault(z, "web"), askDefault(z, "web-2"); web != "172.16.0.3" || own != "172.16.4.3" {
			t.Errorf("%+v: web is %q, web-2 %q", p, web, own)
		}
	}
}

// TestDemand: the monitor learns which machines have replicas, and which are asked for.
func TestDemand(t *testing.T) {
	t.Parallel()
	z := someZone(true)
	ids, revision := z.replicated(0)
	if diff := cmp.Diff(map[ipam.NodeID]bool{nodeA: true, nodeB: true, nodeC: true}, ids); diff != "" {
		t.Error(diff)
	}
	// Two replicas on one machine are none elsewhere.
	z.Apply(Update{Gone: []netip.Addr{addr("172.16.0.3"), addr("172.16.0.5")}})
	if ids, _ = z.replicated(revision); !ids[nodeC] || ids[nodeB] {
		t.Errorf("replicated: %v", ids)
	}
	z.setPeers(monitor.Snapshot{nodeB: {State: monitor.Dead}})
	askDefault(z, "web-2")
	z.replace(someZone(true))
	if first, second := z.takeAsked(), z.takeAsked(); !slices.Equal(first, []ipam.NodeID{nodeB}) || second != nil {
		t.Errorf("asked: %v, then %v", first, second)
	}
}

// TestSavedDeadMachine: a machine that an earlier release has found dead stays dead, through two
// restarts.
func TestSavedDeadMachine(t *testing.T) {
	t.Parallel()
	cfg := Config{StateFile: filepath.Join(t.TempDir(), "zone.json")}
	old := `{"settings":{"listen":"172.16.0.1"},"machines":[{"id":"b","name":"beta","at":"192.0.2.2:9640"}],"silent":["b"]}`
	if err := os.WriteFile(cfg.StateFile, []byte(old), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		s := New(cfg)
		if got := s.Status().Silent; !slices.Equal(got, []string{"beta"}) {
			t.Errorf("left out: %v", got)
		}
		if err := s.save(); err != nil {
			t.Fatal(err)
		}
	}
}
