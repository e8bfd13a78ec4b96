package feeder

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/network/dns/server"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

func TestPlacedServicesSurviveReboot(t *testing.T) {
	t.Parallel()
	b := newAgentBed(t)
	b.sync()
	for _, p := range []ipam.Placement{
		{Node: nodeA, Project: "shop", Joined: true, Services: "app,worker"},
		{Node: nodeB, Project: "shop", Joined: true, Services: "DB,cache,worker"},
		{Node: nodeB, Project: "unrelated", Services: "db"},
	} {
		b.apply(ipam.SetPlacement{Placement: p})
	}
	for _, when := range []string{"with a leader", "with an empty state"} {
		b.sync()
		if err := b.server.Save(); err != nil {
			t.Fatal(err)
		}
		saved := server.New(server.Config{StateFile: stateFileOf(b.socket)}).Zone().All()
		if diff := cmp.Diff(zone.PlacedServices{"shop": {"app": false, "worker": false, "cache": true, "db": true}}, saved.Placed); diff != "" {
			t.Errorf("%s (-want +got):\n%s", when, diff)
		}
		b.state, b.led, b.caughtUp = ipam.New(), false, false
		b.restart()
	}
}
