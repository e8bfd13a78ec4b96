package check

import (
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/inuse"
)

// uses names whom the host speaks with, or who calls it, at an address of the cluster's
// network that never was a container's: packets for it go nowhere.
func (j *judgement) uses() {
	f := j.f
	if f.Subnets == nil {
		return // which addresses are containers' is not known
	}
	for _, u := range f.Uses {
		network := f.rangeOf(u.Addr)
		contains := func(p netip.Prefix) bool { return p.Contains(u.Addr) }
		container := slices.ContainsFunc(f.Subnets, contains) || u.Answered() && slices.ContainsFunc(f.Saved, contains)
		if u.Route.IsValid() || !network.Contains(u.Addr) || container {
			continue
		}
		fix := inuse.Keep([]inuse.Use{u})
		if fix.Text == "" {
			fix = cause.FixAddRoutes(u.Addr.String() + " via ROUTER")
		}
		j.errorFix(cause.RangeOverlap, u.Addr.String(), fmt.Sprintf("this host can no longer reach %s (%s): the address is inside the cluster's range %s, but belongs to no container", u.Addr, u.How, network), fix)
	}
}
