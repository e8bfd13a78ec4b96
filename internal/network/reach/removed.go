package reach

import (
	"net/netip"
	"slices"
)

// maxRemoved limits the removed subnets in PathsFile. The oldest are dropped first.
const maxRemoved = 4096

// SavedSubnets returns the subnets that this node has or once had a route to, from the PathsFile at path.
// The replicated state forgets a subnet while the kernel still has connections to its containers, and
// before the file lists it as removed.
func SavedSubnets(path string) ([]netip.Prefix, error) {
	a, err := loadApplied(path)
	return append(a.Removed, allSubnets(a.Own, a.Peers)...), err
}

// removedAfter returns a.Removed for a change to the given own subnets and peers.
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
