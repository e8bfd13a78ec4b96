package reach

import (
	"net/netip"
	"slices"
)

// maxRemoved limits the removed subnets in PathsFile. The oldest are dropped first.
const maxRemoved = 4096

// SavedSubnets reads the PathsFile at path, and returns all subnets that this node routes or used to route. The result
// is used to find stale connections. The kernel can still track connections to a subnet after that subnet has been
// deleted from the replicated state.
func SavedSubnets(path string) ([]netip.Prefix, error) {
	a, err := loadApplied(path)
	return append(a.Removed, allSubnets(a.Own, a.Peers)...), err
}

// removedAfter returns the subnets that this node used to route, but that are missing from the new configuration (own
// and peers). The result is the next value for a.Removed, so it includes earlier removals. Only the newest maxRemoved
// subnets are kept.
func (a *applied) removedAfter(own []netip.Prefix, peers map[string]peerPath) (removed []netip.Prefix) {
	skip := map[netip.Prefix]bool{}
	for _, p := range allSubnets(own, peers) {
		skip[p] = true
	}
	for _, p := range slices.Concat(a.Removed, allSubnets(a.Own, a.Peers)) {
		if !skip[p] {
			skip[p], removed = true, append(removed, p)
		}
	}
	return removed[max(0, len(removed)-maxRemoved):]
}

func allSubnets(own []netip.Prefix, peers map[string]peerPath) []netip.Prefix {
	all := slices.Clone(own)
	for _, p := range peers {
		all = append(all, p.Subnets...)
	}
	return all
}
