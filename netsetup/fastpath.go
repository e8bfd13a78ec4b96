package netsetup

import (
	"net/netip"
	"slices"
)

// PlainSubnet is another node's subnet to which an unencrypted route leads.
type PlainSubnet struct {
	Prefix netip.Prefix
	Via    netip.Addr // the route's next hop
	// Router: Via is not that node. A router's ICMP errors then come from outside the cluster.
	Router bool
}

// FastPathStatus says how far the fast path works; zero: it is off.
type FastPathStatus struct {
	Enabled bool
	// Loaded: the kernel has accepted the programs.
	Loaded bool
	// Reason says why some or all traffic takes the ordinary path; "": nothing has failed.
	Reason string
	// Excluded names what other programs do with some packets, which therefore take the ordinary path; "": nothing.
	Excluded           string
	Endpoints, Subnets int
	Packets            uint64
}

// fastNetwork identifies the network of an address for the fast path. ok is false unless the kernel's
// rules have that network as it is wanted.
func fastNetwork(wanted, active *networkList, a netip.Addr) (id netip.Addr, ok bool) {
	w := wanted.of(a)
	prefixes := wanted.prefixesOf(w.Prefix)
	switch {
	case !w.Prefix.IsValid() || active.of(a).Prefix != w.Prefix || !slices.Equal(prefixes, active.prefixesOf(w.Prefix)):
		return netip.Addr{}, false
	case !w.named:
		return netip.IPv4Unspecified(), true
	}
	return prefixes[0].Addr(), true
}

// admits reports whether a source reaches the containers of a network without a conntrack entry.
// The fast path leaves none, so ICMP errors count only from such sources.
func (in Ingress) admits(source netip.Addr, network netip.Prefix) bool {
	contains := func(p netip.Prefix) bool { return p.Contains(source) }
	return slices.ContainsFunc(in.Members, contains) || slices.ContainsFunc(in.Networks, func(n NetworkIngress) bool {
		return n.Prefix == network && slices.ContainsFunc(n.AllowFrom, contains)
	})
}
