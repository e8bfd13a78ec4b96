//go:build !race

package feeder

import (
	"math/rand/v2"
	"net/netip"
	"testing"

	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// TestRefreshEqualsRebuild changes each input of an offer at random. A refresh must give what an
// announcer without an earlier observation gives.
func TestRefreshEqualsRebuild(t *testing.T) {
	t.Parallel()
	c := &churn{agentBed: newAgentBed(t), Rand: rand.New(rand.NewPCG(1, 0))}
	a, reused := c.announcer, 0
	for step := range 10_000 {
		if len(c.endpoints) == 0 || c.flip() {
			c.changeEndpoint()
		} else {
			c.changeInput(&c.endpoints[c.IntN(len(c.endpoints))])
		}
		last := a.latest.Load()
		got := a.refresh(false)
		if got == last { // a change of the state alone starts no comparison; any new search list does
			a.SetSearch(addr("172.16.0.200"), nil)
			got = a.refresh(false)
		}
		fresh := NewAnnouncer(a.cfg)
		fresh.saved, fresh.ready, fresh.search, fresh.fallbacks = a.saved, a.ready, a.search, a.fallbacks
		want := fresh.refresh(true)
		for i, o := range want.offers {
			if !got.offers[i].host.Equal(o.host) || got.offers[i].service != o.service {
				t.Fatalf("step %d:\n got %+v\nwant %+v", step, got.offers[i], o)
			}
			if got.offers[i] == last.attached[o.Addr] {
				reused++
			}
		}
	}
	if reused == 0 {
		t.Error("no offer was reused")
	}
}

// changeInput changes what changeEndpoint does not: fallback names, the saved zone and the state.
func (c *churn) changeInput(e *directory.Lease) {
	switch c.IntN(4) {
	case 0:
		e.Known = c.IntN(4) > 0
	case 1:
		c.announcer.SetFallback(e.Addr, pick(c, e.Owner.ID, "other"), []string{c.label()})
	case 2:
		saved := zone.Host{Addr: e.Addr, Node: nodeA, Name: c.label(), Owner: "default/" + e.Owner.ID, FallbackNames: []string{c.label()}}
		c.announcer.resume(map[netip.Addr]zone.Host{e.Addr: saved})
	default:
		clear(c.announcer.ready)
		fence := fenceAt("172.16.0.2")
		c.try(ipam.BindLease{Fence: fence, Addr: e.Addr, Owner: e.Owner},
			ipam.SetService{Fence: fence, Addr: e.Addr, Owner: e.Owner, Service: ipam.Service{Name: "db", Port: 80, Ready: c.flip()}})
	}
}
