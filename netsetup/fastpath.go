package netsetup

import (
	"net/netip"
	"slices"
)

// PlainSubnet is a subnet of another node that this node reaches without encryption.
type PlainSubnet struct {
	Prefix netip.Prefix
	Via    netip.Addr // the route's next hop
	// Router is true if Via is a router instead of the node itself. ICMP errors then come from outside the cluster.
	Router bool
}

// FastPathStatus describes the state of the fast path. The zero value means that it is off.
type FastPathStatus struct {
	Enabled bool
	// Loaded is true if the kernel has accepted the BPF programs.
	Loaded bool
	// Reason describes a failure that keeps some or all traffic on the ordinary path. It is empty if nothing has failed.
	Reason string
	// Excluded explains why some traffic is excluded from the fast path. It names another program's rule or filter that
	// the fast path would bypass. It is empty if there is no such rule or filter.
	Excluded           string
	Endpoints, Subnets int
	Packets            uint64
}

// fastNetwork returns the ID that the fast path uses for the network containing a. It returns false if there is no such
// network, or if the network's prefixes differ between wanted and active.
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

// admits reports whether source may send unsolicited packets to a network's containers.
//
// This matters for ICMP errors from routers. The firewall normally accepts them because they relate to a tracked
// connection. The fast path bypasses conntrack, so ICMP errors about its connections look unsolicited.
func (in Ingress) admits(source netip.Addr, network netip.Prefix) bool {
	contains := func(p netip.Prefix) bool { return p.Contains(source) }
	return slices.ContainsFunc(in.Members, contains) || slices.ContainsFunc(in.Networks, func(n NetworkIngress) bool {
		return n.Prefix == network && slices.ContainsFunc(n.AllowFrom, contains)
	})
}
