package ipam

import (
	"fmt"
	"math/bits"
	"net/netip"
	"slices"
)

// spare is for how many times today's nodes a network has room.
const spare = 4

// FreePrefix returns a prefix for a new network with subnets of /subnetBits: the highest free
// block of the cluster's own network that has room for four times today's nodes. As many of
// the first network's subnets stay its own. used are blocks that the state does not know of.
// The error wraps ErrNoAvailableSubnets.
func (s *State) FreePrefix(subnetBits int, used []netip.Prefix) (netip.Prefix, error) {
	first := s.Default()
	nodes := uint32(len((&tx{State: s}).members()))
	want := uint32(spare) * max(nodes, 1)
	size := min(subnetBits-bits.Len32(want-1), maxNetworkBits)
	none := func() (netip.Prefix, error) {
		return netip.Prefix{}, fmt.Errorf("%s has no free /%d at its top, %d times %d nodes with a /%d each: %w",
			first.Prefix, max(size, 0), spare, nodes, subnetBits, ErrNoAvailableSubnets)
	}
	if size <= first.Prefix.Bits() {
		return none()
	}
	blocks := s.obstacles()
	for _, p := range used {
		blocks = append(blocks, obstacle{prefix: p})
	}
	// The first network hands its subnets out from the bottom.
	kept := lastAddr(first.Subnet(min(want, first.SubnetCount()) - 1).Prefix)
	blocks = slices.DeleteFunc(blocks, func(o obstacle) bool { return !o.prefix.Overlaps(first.Prefix) })
	slices.SortFunc(blocks, func(a, b obstacle) int { return lastAddr(b.prefix).Compare(lastAddr(a.prefix)) })
	// Walk down from the top, past each obstacle that the candidate touches.
	p := netip.PrefixFrom(lastAddr(first.Prefix), size).Masked()
	for _, o := range blocks {
		if !o.prefix.Overlaps(p) {
			continue
		}
		if o.prefix.Bits() <= first.Prefix.Bits() {
			return none()
		}
		start := netip.PrefixFrom(o.prefix.Masked().Addr(), size).Masked().Addr()
		p = netip.PrefixFrom(start.Prev(), size).Masked()
	}
	if !kept.Less(p.Addr()) {
		return none()
	}
	return p, nil
}
