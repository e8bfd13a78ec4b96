package node

import (
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

func TestRecentJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n Node
		expect := func(want bool, when string, c api.Check) {
			t.Helper()
			if got := len(n.checkRecentJoin([]api.Check{c})) > 0; got != want {
				t.Errorf("%s, %+v counts as temporary: %t, want %t", when, c, got, want)
			}
		}
		noPath := api.Check{Name: "network", State: api.Warn}
		n.joins.index.Store(5)
		n.joins.observe(ipam.Node{Joined: 5})
		expect(false, "after a change of an old member", noPath)

		n.joins.observe(ipam.Node{Joined: 6})
		expect(true, "after a join", noPath)
		expect(true, "after a join", api.Check{Name: "dns", State: api.Warn})
		expect(false, "after a join", api.Check{Name: "dns", State: api.Warn, Serving: true})
		expect(false, "after a join", api.Check{Name: "dns", State: api.OK})
		expect(false, "after a join", api.Check{Name: "hold", State: api.Warn})
		expect(false, "after a join", api.Check{Name: "network", State: api.OK})

		time.Sleep(joinSettleTime)
		n.joins.observe(ipam.Node{Joined: 6})
		expect(false, "long after a join", noPath)
	})
}
