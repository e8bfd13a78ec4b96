package feeder

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// TestLocalNamesReachTheServer changes the list of local containers although no endpoint changes, as when a stopped
// container is renamed. The server must keep the list while a restarted agent knows neither it nor the cluster's state.
func TestLocalNamesReachTheServer(t *testing.T) {
	t.Parallel()
	b := newAgentBed(t)
	b.apply(ipam.SetPlacement{Placement: ipam.Placement{Node: nodeB, Project: "shop", Joined: true, Services: "db"}})
	var local *zone.Local
	b.announcer.cfg.Local = func() *zone.Local { return local }
	check := func(when string) {
		t.Helper()
		b.sync()
		got := b.server.Zone().All()
		if diff := cmp.Diff(local, got.Local) + cmp.Diff(project.Splits{"shop": {nodeB}}, got.Splits); diff != "" {
			t.Errorf("%s (-want +got):\n%s", when, diff)
		}
	}
	for _, name := range []string{"panel", "renamed"} {
		local = &zone.Local{Node: nodeA, Containers: []zone.LocalContainer{
			{ID: "1", Name: name, Stopped: true, Networks: []zone.LocalNames{{DockerNetwork: "apps", Network: "default", Names: []string{name}}}},
		}}
		check("with the container " + name)
	}
	b.state, b.led, b.caughtUp = ipam.New(), false, false
	b.restart()
	check("after a restart")
}
