package feeder

import (
	"slices"
	"testing"

	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/network/dns/zone"
)

func TestSearchListSurvivesAgentRestart(t *testing.T) {
	t.Parallel()
	b := newAgentBed(t)
	b.endpoints = []directory.Lease{endpointAt("c", "172.16.0.2")}
	b.sync()
	b.announcer.SetSearch(addr("172.16.0.2"), append(zone.Search("default"), "Team.example", "not..valid"))
	for range 2 {
		b.sync()
		if got := b.server.Zone().Host(addr("172.16.0.2")).Search; !slices.Equal(got, []string{"team.example."}) {
			t.Errorf("search list: %q", got)
		}
		b.restart()
	}
}
