package netsetup

import (
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/noderules"
)

// Ingress specifies which sources outside the cluster may connect to containers and WireGuard clients. It applies both
// to destinations on this node and to traffic that this node forwards. Replies, traffic to published ports and packets
// from the tunnel are always allowed.
type Ingress struct {
	// Networks lists every network with its allowed sources.
	//
	// An address outside these networks accepts connections only from the sources in Ingress.Members. However, nothing
	// is restricted at all if every network allows any source.
	Networks []NetworkIngress
	// Members are the addresses and subnets of the other nodes and routers.
	Members []netip.Prefix
	// Partial is true if Members may be outdated. The members that the kernel already has are then kept.
	Partial bool
}

// NetworkIngress is the part of an Ingress for one network.
type NetworkIngress struct {
	Prefix    netip.Prefix   // names the network, as in a Grant
	AllowFrom []netip.Prefix // an empty list allows no source, and 0.0.0.0/0 allows all
}

func (n NetworkIngress) open() bool {
	return slices.ContainsFunc(n.AllowFrom, func(p netip.Prefix) bool { return p.Bits() == 0 })
}

func (in Ingress) clone() Ingress {
	in.Networks, in.Members = slices.Clone(in.Networks), slices.Clone(in.Members)
	for i := range in.Networks {
		in.Networks[i].AllowFrom = slices.Clone(in.Networks[i].AllowFrom)
	}
	return in
}

func (in Ingress) validate() error {
	all := slices.Clone(in.Members)
	for _, n := range in.Networks {
		all = append(append(all, n.Prefix), n.AllowFrom...)
	}
	if i := slices.IndexFunc(all, func(p netip.Prefix) bool { return !p.IsValid() || !p.Addr().Is4() }); i >= 0 {
		return fmt.Errorf("%w: %s is not an IPv4 prefix", ErrInvalid, all[i])
	}
	return nil
}

// describe returns the restrictions in the form from which package noderules builds rules. It returns nil if no rules
// are needed, because every network accepts any source.
//
// current holds the restrictions that are in effect now. If the new list of cluster members may be outdated
// (in.Partial), the members in current remain allowed too.
func (in Ingress) describe(c Config, current *noderules.Ingress) *noderules.Ingress {
	out := &noderules.Ingress{Members: in.Members, Remote: slices.DeleteFunc(slices.Clone(in.Members), netip.Prefix.IsSingleIP)}
	if in.Partial && current != nil {
		out.Members = noderules.Outermost(slices.Concat(out.Members, current.Members))
		out.Remote = noderules.Outermost(slices.Concat(out.Remote, current.Remote))
	}
	for _, n := range in.Networks {
		prefix := n.Prefix
		if prefix == c.Network {
			prefix, out.DefaultSources = c.Subnet, n.AllowFrom // The rest of the range also holds the other networks.
		} else {
			out.Named = append(out.Named, prefix)
		}
		sameSources := slices.IndexFunc(out.Allowed, func(a noderules.Allowance) bool { return slices.Equal(a.Sources, n.AllowFrom) })
		switch {
		case n.open():
			out.Open = append(out.Open, prefix)
		case sameSources >= 0:
			out.Allowed[sameSources].Networks = append(out.Allowed[sameSources].Networks, prefix)
		default:
			out.Allowed = append(out.Allowed, noderules.Allowance{Sources: n.AllowFrom, Networks: []netip.Prefix{prefix}})
		}
	}
	if len(out.Allowed) == 0 {
		return nil
	}
	return out
}
