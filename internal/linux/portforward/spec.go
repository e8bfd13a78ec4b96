// Package portforward plans how the kernel leads a port of one node, the listener, to a container on any node. It is
// pure: the agent applies its routes and routing rules in package netsetup, and package noderules has
// its nftables rules. Read spec.go first.
//
// Each node has a transit address, the last one of its subnet, which is on no interface. The listener translates
// only the destination, to the transit address of the container's node and the forward's transit port. That node
// translates again, to the container. So both firewalls see an ordinary published port, and the listener need
// not know which container the other node has chosen.
//
// The container's node labels such connections, and routes their replies back to the listener by a packet mark.
// Clients keep their addresses, except those that are inside the cluster: they get the listener's transit address,
// so that nobody passes for a container or a node.
package portforward

import (
	"net"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/publish"
)

// Spec is all that one node does for forwarded ports. The zero Spec needs nothing in the kernel.
type Spec struct {
	Listeners []Listener `json:"listeners,omitempty"`
	Targets   []Target   `json:"targets,omitempty"`
	// Members are the addresses that the other nodes have on their links.
	Members []netip.Addr `json:"members,omitempty"`
	// GuardTunnel: WireGuard may still admit sources outside the cluster, although no target needs that.
	GuardTunnel bool `json:"guardTunnel,omitempty"`
}

// Destination is where the connections to a range of ports go.
type Destination struct {
	// Ports has the ports before and after the translation.
	Ports publish.Range `json:"ports"`
	Addr  netip.Addr    `json:"addr,omitzero"` // zero: there is no container
	// Delivery is set if Addr belongs to a container of this node.
	Delivery Delivery `json:"delivery,omitzero"`
	// Others are the other replicas. They get no new connections, and keep those of TCP.
	Others []netip.AddrPort `json:"others,omitempty"`
}

// Listener is a range of ports of this host.
type Listener struct {
	Destination
	// Remotes are those of Addr and Others that are transit addresses of other nodes, and no containers'.
	Remotes []netip.Addr `json:"remotes,omitempty"`
	// Via is the address of the node with Addr, if the path to it is plain.
	Via netip.Addr `json:"via,omitzero"`
}

// Target is a range of transit ports, at which another node reaches a container of this one.
type Target struct {
	Destination
	// From has the listener's transit address, and then further addresses of its own that it may send from.
	From []netip.Addr `json:"from"`
	// HostOnly: the listener has the port at a loopback address, so all clients come from From.
	HostOnly bool `json:"hostOnly,omitempty"`
	// Via is the listener's address if the path to it is plain; zero: the path is the tunnel.
	Via netip.Addr `json:"via,omitzero"`
	MTU int        `json:"mtu,omitempty"` // of the path; zero: the interface's
}

// Host is what the node's kernel has.
type Host struct {
	Transit netip.Addr
	Gateway netip.Addr // an address of the host that its containers can answer to
	DNS     netip.Addr // of Stellar's DNS server; zero: there is none
	Group   []byte     // of the links that lead to containers
	Tunnel  NextHop    // zero: the node has no WireGuard
	Uplinks []string
	// DockerBridges is the prefix of the names of Docker's bridges that belong to networks of the cluster.
	DockerBridges string
	Cluster       []netip.Prefix // the ranges of all networks
	LAN           []netip.Prefix // what the host reaches without its default route
	// NextHops has an entry for each Via that is on a link of the host.
	NextHops map[netip.Addr]NextHop
	// RouteErrors has, by routing table, the reply routes that the kernel has refused.
	RouteErrors map[uint32]error
	// RewriteRefused is true if the kernel refuses rules that rewrite packets.
	RewriteRefused bool
}

// NextHop is how the host reaches another node.
type NextHop struct {
	Link  string
	Index int
	// Prefix is that of the shared link, and MAC the node's address there. Ethernet says that there must be one.
	Prefix   netip.Prefix
	MAC      net.HardwareAddr
	Ethernet bool
}

// TransitAddress returns that of the node with a subnet of the default network. No container gets it.
func TransitAddress(subnet netip.Prefix) netip.Addr {
	a := subnet.Masked().Addr().As4()
	for i, mask := range net.CIDRMask(subnet.Bits(), 32) {
		a[i] |= ^mask
	}
	return netip.AddrFrom4(a)
}

// Empty reports whether the node needs no table.
func (s Spec) Empty() bool { return len(s.Listeners)+len(s.Targets) == 0 && !s.GuardTunnel }

// Remotes returns the other nodes' transit addresses to which this node's ports lead, sorted.
func (s Spec) Remotes() (addrs []netip.Addr) {
	for _, l := range s.Listeners {
		addrs = append(addrs, l.Remotes...)
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return slices.Compact(addrs)
}

// TunnelListener returns the transit address of the node whose clients come through the tunnel; zero if there is none.
// WireGuard gives a source to one peer, so all such targets have the same listener.
func (s Spec) TunnelListener() netip.Addr {
	if i := slices.IndexFunc(s.Targets, func(t Target) bool { return !t.Via.IsValid() && !t.HostOnly }); i >= 0 {
		return s.Targets[i].From[0]
	}
	return netip.Addr{}
}

// hop returns the way to a target's listener; ok is false while packets from it cannot be told from others.
func (h Host) hop(t Target) (hop NextHop, ok bool) {
	if hop = h.Tunnel; t.Via.IsValid() {
		hop = h.NextHops[t.Via]
	}
	return hop, hop.Index != 0 && (!hop.Ethernet || hop.MAC != nil)
}

// Reaches reports whether the host knows the way to a target's listener. Otherwise the target is closed.
func (h Host) Reaches(s Spec, t Target) bool {
	_, ok := ReplyRoutesByListener(s, h)[t.From[0]]
	return ok
}

// RouteError returns why the kernel lacks the route for a target's replies, or nil.
func (h Host) RouteError(s Spec, t Target) error {
	return h.RouteErrors[ReplyRoutesByListener(s, h)[t.From[0]].Table]
}

// Admits reports whether the container's node accepts a client's address for a target.
func (h Host) Admits(s Spec, t Target, client netip.Addr) bool {
	hop, _ := h.hop(t)
	in := func(p netip.Prefix) bool { return p.Contains(client) }
	switch {
	case slices.Contains(t.From, client):
		return true
	case t.HostOnly || slices.ContainsFunc(h.Cluster, in) || slices.Contains(s.Members, client):
		return false
	}
	return in(hop.Prefix) || !slices.ContainsFunc(h.LAN, in)
}

// OutsideSources returns all IPv4 addresses but those of the cluster and the LAN, as the fewest prefixes. As a
// WireGuard peer's allowed addresses they keep it from forging those, also without any nftables rule.
func (h Host) OutsideSources() []netip.Prefix {
	return without(netip.PrefixFrom(netip.IPv4Unspecified(), 0), slices.Concat(h.Cluster, h.LAN))
}

func without(p netip.Prefix, excluded []netip.Prefix) []netip.Prefix {
	excluded = slices.DeleteFunc(slices.Clone(excluded), func(e netip.Prefix) bool { return !e.Overlaps(p) })
	if len(excluded) == 0 {
		return []netip.Prefix{p}
	}
	if slices.ContainsFunc(excluded, func(e netip.Prefix) bool { return e.Bits() <= p.Bits() }) {
		return nil
	}
	lower := netip.PrefixFrom(p.Addr(), p.Bits()+1)
	return append(without(lower, excluded), without(netip.PrefixFrom(TransitAddress(lower).Next(), lower.Bits()), excluded)...)
}
