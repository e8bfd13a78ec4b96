package feeder

import (
	"slices"
	"testing"

	"stellar.io/stellar/ipam"
)

// TestUnattachedLeasesAreSent checks that the DNS server learns the names of a stopped container, both from a change and
// from the whole zone.
func TestUnattachedLeasesAreSent(t *testing.T) {
	t.Parallel()
	b := newAgentBed(t)
	b.sync()
	sent := func() (names []string) {
		for _, u := range b.feeder.news() {
			for _, h := range u.Unattached {
				names = append(names, h.Name)
			}
		}
		return names
	}
	b.mark("db", "172.16.4.2", ipam.Attached)
	if got := sent(); len(got) > 0 {
		t.Errorf("a running container is sent as unattached: %q", got)
	}
	b.mark("db", "172.16.4.2", ipam.Bound)
	if got := sent(); !slices.Equal(got, []string{"db"}) {
		t.Errorf("after the stop, the change has %q", got)
	}
	b.feeder.Applied(nil)
	if got := sent(); !slices.Equal(got, []string{"db"}) {
		t.Errorf("the whole zone has %q", got)
	}
}

// TestHostnameWaitsForTheLastUpgrade checks that a member of level 8 gets all other names of a container.
func TestHostnameWaitsForTheLastUpgrade(t *testing.T) {
	t.Parallel()
	b, e := newAgentBed(t), endpointAt("queue", "172.16.0.2")
	e.Names = ipam.LeaseNames{Secondary: "rabbit1", Hostname: "rabbit1"}
	b.endpoints = []Endpoint{e}
	b.setVersionOfB("old (level 8)")
	b.mark("queue", "172.16.0.2", ipam.Attached)
	for _, want := range []ipam.LeaseNames{{Secondary: "rabbit1"}, e.Names} {
		b.probed(e, true)
		lease, _ := b.state.Lease(e.Addr)
		if got := b.state.LeaseNames(lease); got != want {
			t.Errorf("the state has %+v, want %+v", got, want)
		}
		b.setVersionOfB("new (level 9)")
	}
}
