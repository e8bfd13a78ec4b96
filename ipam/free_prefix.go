package ipam

import (
	"fmt"
	"math/bits"
	"net/netip"
	"slices"
)

// Networks take their prefixes from the top of the cluster's range, and the first network hands out
// its subnets from the bottom. Generous prefixes come from the upper half only, so that the lower
// half still holds many small networks.
const (
	// generousNodes is for how many nodes a generous prefix of an operator's network has room.
	generousNodes = 64
	// spare is for how many times today's nodes the first network and a generous prefix have room at least.
	spare = 4

	// A cluster may have hundreds of projects, and most run on one or two nodes. So their networks
	// begin with room for projectNodes, with generous or small subnets.
	projectNodes           = 4
	projectSubnetBits      = 24
	smallProjectSubnetBits = 26
)

// FreePrefix returns a prefix for a new network with subnets of /subnetBits: the highest free block
// of the cluster's range. In the upper half of the range it has room for 64 nodes, or else for four
// times today's; if neither is free, for today's nodes. used are blocks that the state does not
// know of. The error wraps ErrNoAvailableSubnets.
func (s *State) FreePrefix(subnetBits int, used []netip.Prefix) (netip.Prefix, error) {
	free := s.freeSpace(used)
	for _, nodes := range [...]uint32{max(spare*free.nodes, generousNodes), spare * free.nodes} {
		if p, ok := free.highest(blockBits(subnetBits, nodes), free.middle); ok {
			return p, nil
		}
	}
	size := blockBits(subnetBits, free.nodes)
	if p, ok := free.highest(size, free.kept); ok {
		return p, nil
	}
	return netip.Prefix{}, fmt.Errorf("%s has no free /%d at its upper end for %d nodes with a /%d each: %w",
		free.all, max(size, 0), free.nodes, subnetBits, ErrNoAvailableSubnets)
}

// freeProjectPrefix is FreePrefix for a network of a project. It prefers the prefix around former, the
// subnet that a node had in the network before that was removed.
func (s *State) freeProjectPrefix(former netip.Prefix, used []netip.Prefix) (p netip.Prefix, subnetBits int, err error) {
	free := s.freeSpace(used)
	if bits := former.Bits(); bits == projectSubnetBits || bits == smallProjectSubnetBits {
		p = netip.PrefixFrom(former.Addr(), blockBits(bits, projectNodes)).Masked()
		if free.all.Contains(p.Addr()) && free.all.Bits() < p.Bits() && free.kept.Less(p.Addr()) && !slices.ContainsFunc(free.used, p.Overlaps) {
			return p, bits, nil
		}
	}
	if p, ok := free.highest(blockBits(projectSubnetBits, projectNodes), free.middle); ok {
		return p, projectSubnetBits, nil
	}
	size := blockBits(smallProjectSubnetBits, projectNodes)
	if p, ok := free.highest(size, free.kept); ok {
		return p, smallProjectSubnetBits, nil
	}
	return p, 0, fmt.Errorf("the cluster's range %s has no free /%d: %w", free.all, size, ErrNoAvailableSubnets)
}

// nextPrefix returns the prefix by which a full network grows: one that doubles it or is generous,
// else the largest that is free. Its error says why the network cannot grow.
func (s *State) nextPrefix(n Network, used []netip.Prefix) (netip.Prefix, error) {
	switch all := s.Default().Prefix; {
	case n.First() || n.Project.Fixed:
		return netip.Prefix{}, fmt.Errorf("its prefix %s is fixed", n.Prefix)
	case !all.Overlaps(n.Prefix):
		return netip.Prefix{}, fmt.Errorf("its prefix %s is outside the cluster's range %s", n.Prefix, all)
	case len(n.Prefixes()) >= MaxPrefixes:
		return netip.Prefix{}, fmt.Errorf("it has %d prefixes (maximum %[1]d)", MaxPrefixes)
	}
	free := s.freeSpace(used)
	if n.Project.Name == "" && n.SubnetCount() < generousNodes {
		if p, ok := free.highest(blockBits(n.SubnetBits, generousNodes), free.middle); ok {
			return p, nil
		}
	}
	smallest := blockBits(n.SubnetBits, 1)
	for size := blockBits(n.SubnetBits, n.SubnetCount()); size <= smallest; size++ {
		if p, ok := free.highest(size, free.kept); ok {
			return p, nil
		}
	}
	return netip.Prefix{}, fmt.Errorf("the cluster's range %s has no free /%d", free.all, smallest)
}

// blockBits returns the length of a network's prefix with room for so many subnets.
func blockBits(subnetBits int, subnets uint32) int {
	return min(subnetBits-bits.Len32(subnets-1), maxNetworkBits)
}

// freeSpace is the cluster's range without what is in use.
type freeSpace struct {
	all    netip.Prefix
	used   []netip.Prefix // by last address, the highest first
	nodes  uint32         // at least 1
	kept   netip.Addr     // up to here the range stays the first network's: subnets for spare times the nodes
	middle netip.Addr     // the end of the lower half, or kept if that is higher
}

func (s *State) freeSpace(used []netip.Prefix) freeSpace {
	first := s.Default()
	f := freeSpace{all: first.Prefix, used: slices.Clone(used), nodes: max(uint32(len((&tx{State: s}).members())), 1)}
	if !f.all.IsValid() {
		return f
	}
	for _, o := range s.obstacles() {
		f.used = append(f.used, o.prefix)
	}
	f.used = slices.DeleteFunc(f.used, func(p netip.Prefix) bool { return !p.Overlaps(f.all) })
	slices.SortFunc(f.used, func(a, b netip.Prefix) int { return lastAddr(b).Compare(lastAddr(a)) })
	f.kept = lastAddr(first.Subnet(min(spare*f.nodes, first.SubnetCount()) - 1).Prefix)
	if f.middle = lastAddr(netip.PrefixFrom(f.all.Addr(), f.all.Bits()+1)); f.middle.Less(f.kept) {
		f.middle = f.kept
	}
	return f
}

// highest returns the highest free prefix of a length that lies above floor.
func (f freeSpace) highest(size int, floor netip.Addr) (netip.Prefix, bool) {
	if !f.all.IsValid() || size <= f.all.Bits() {
		return netip.Prefix{}, false
	}
	// Walk down from the top, past each block that the candidate touches.
	p := netip.PrefixFrom(lastAddr(f.all), size).Masked()
	for _, used := range f.used {
		if !used.Overlaps(p) {
			continue
		}
		if used.Bits() <= f.all.Bits() {
			return netip.Prefix{}, false
		}
		start := netip.PrefixFrom(used.Masked().Addr(), size).Masked().Addr()
		p = netip.PrefixFrom(start.Prev(), size).Masked()
	}
	return p, floor.Less(p.Addr())
}
