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
