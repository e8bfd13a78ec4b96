package membership

import (
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/linux/inuse"
)

// refuseCut refuses a network whose addresses this host speaks with: it would not reach
// them any more. Whoever has chosen the network is not kept from it by what was used
// only lately.
func (n *Self) refuseCut(s api.ClusterSpec, chosen bool) error {
	uses := n.opts.Host.InUse(s.Network)
	cut := inuse.Present(inuse.Cut(uses, s.Network))
	if chosen {
		cut = slices.DeleteFunc(cut, func(u inuse.Use) bool {
			if !u.Live {
				n.log.Warn("an address of the network was used lately and is not reached any more", "address", u.Addr, "how", u.How)
			}
			return !u.Live
		})
	}
	if len(cut) == 0 {
		return nil
	}
	hint := n.freeRange(s, uses)
	if keep := inuse.Keep(cut); chosen && keep != "" {
		hint += "; or first give those addresses a route of their own: " + keep
	}
	return api.Errorf(api.CodeConflict, "this host speaks with addresses of the network %s, which it would not reach any more: %s", s.Network, inuse.Text(cut)).WithHint(hint)
}

// freeRange is the command that makes the cluster with a range that nobody is known to
// use.
func (n *Self) freeRange(s api.ClusterSpec, uses []inuse.Use) string {
	free := inuse.Free(n.hostRanges(), uses)
	if !free.IsValid() {
		return "choose another range with --network"
	}
	out := fmt.Sprintf("choose a free range: stellar cluster init --network %s", free)
	if s.SubnetPrefix != defaultSubnetBits && s.SubnetPrefix > free.Bits() {
		out += fmt.Sprintf(" --subnet-prefix %d", s.SubnetPrefix)
	}
	return out
}

// Unattended is what a cluster is made of that nobody is asked about (`stellar agent
// --init`): the default network, or where this host speaks with addresses of it, one
// that is free.
func (n *Self) Unattended() api.ClusterSpec {
	uses := n.opts.Host.InUse(defaultNetwork)
	ranges := n.hostRanges()
	cut := inuse.Present(inuse.Cut(uses, defaultNetwork))
	covers := slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return p.Bits() <= defaultNetwork.Bits() && p.Overlaps(defaultNetwork) })
	free := inuse.Free(ranges, uses)
	if len(cut) == 0 && !covers || !free.IsValid() {
		return api.ClusterSpec{}
	}
	n.log.Warn("the default network is in use by others: the cluster gets another one", "default", defaultNetwork, "network", free, "used", inuse.Text(cut))
	return api.ClusterSpec{Network: free}
}

// hostRanges are the ranges that this host itself uses.
func (n *Self) hostRanges() (out []netip.Prefix) {
	uses, err := n.opts.Host.Ranges(netip.PrefixFrom(netip.IPv4Unspecified(), 0))
	if err != nil {
		n.log.Warn("ranges in use are not known", "err", err)
	}
	for _, u := range uses {
		out = append(out, u.Prefix)
	}
	return out
}
