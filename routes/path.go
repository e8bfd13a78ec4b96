package routes

import (
	"net/netip"

	"stellar.io/stellar/ipam"
)

// Path is how packets get from one node to another.
type Path string

const (
	// Direct: both are on one link, and each is the other's next hop.
	Direct Path = "direct"
	// Router: by the infrastructure router that joins the machines' networks. One route of
	// the whole network leads to it.
	Router Path = "router"
	// Tunnel: by WireGuard, from one to the other.
	Tunnel Path = "tunnel"
	// Relay: by WireGuard through the cluster's relay, for neither can dial the other.
	Relay Path = "relay"
	// NoPath: nothing leads there, for the reason that is given.
	NoPath Path = "none"
)

// Plain reports whether packets on the path are unencrypted.
func (p Path) Plain() bool { return p == Direct || p == Router }

// Side is one of two nodes, as far as the path between them follows from it.
type Side struct {
	// LAN names the link that the node is on, where the switch passes packets from
	// containers, too. Nodes from before there were tunnels share the empty one.
	LAN string
	// Tunnels: the node has a WireGuard key, and others have it.
	Tunnels bool
	// Hidden: the others cannot call the node. It calls them.
	Hidden bool
	// UnreachedFrom lists the LANs that cannot dial the node, although it is not hidden.
	UnreachedFrom ipam.LANs
	// IsRelay: the node is the cluster's relay.
	IsRelay bool
	// Routed: the node names an infrastructure router. Those that do reach each other by
	// their routers.
	Routed bool
	// NoIPv6: the node's host has IPv6 disabled, or cannot set it up.
	NoIPv6 bool
	// Public: the node's address on its link is public, so strangers may share that link.
	Public bool
}

// acceptsFrom reports whether the other node can dial this one.
func (s Side) acceptsFrom(other Side) bool {
	return ipam.Facts{LAN: s.LAN, Hidden: s.Hidden, UnreachedFrom: s.UnreachedFrom}.AcceptsFrom(other.LAN)
}

// neitherDials reports whether neither of two nodes can dial the other.
func neitherDials(a, b Side) bool { return !a.acceptsFrom(b) && !b.acceptsFrom(a) }

// Policy is what the cluster asks of all paths.
type Policy struct {
	// Encrypt: no packet of a container leaves its node in plain text.
	Encrypt bool
	// EncryptPublic: no packet of a container passes a link with public addresses in plain text.
	EncryptPublic bool
	// Relay: a node that others can call passes packets on between hidden ones.
	Relay bool
	// IPv6 is the cluster's prefix; zero: IPv6 is off. RelayNoIPv6 is the relay's Side.NoIPv6.
	IPv6        netip.Prefix
	RelayNoIPv6 bool
}

// distrusts reports whether the policy forbids plain packets between two nodes because one of them has a public address.
func (p Policy) distrusts(a, b Side) bool { return p.EncryptPublic && (a.Public || b.Public) }

// Between is the path between two nodes and why it is that one. It follows from what
// is replicated alone, and is the same from both ends: with two different answers a
// packet would find its way and its reply would not.
func Between(a, b Side, p Policy) (Path, string) {
	tunnels := a.Tunnels && b.Tunnels
	mayBePlain := !p.Encrypt && !p.distrusts(a, b)
	whyEncrypted := "a link with public addresses is not trusted"
	if p.Encrypt {
		whyEncrypted = "all is to be encrypted"
	}
	// Without a third node, a failed dial is no reason to stop trying the tunnel.
	thirdNodeRelays := p.Relay && !a.IsRelay && !b.IsRelay
	switch {
	case mayBePlain && a.Routed && b.Routed:
		return Router, "both name a router"
	case mayBePlain && a.LAN == b.LAN:
		return Direct, "on one link"
	case !tunnels && !mayBePlain:
		return NoPath, whyEncrypted + ", and " + WhyNoTunnel
	case !tunnels:
		// As before there were tunnels: it works if they are on one link after all.
		return Direct, WhyNoTunnel
	case a.LAN == b.LAN:
		return Tunnel, whyEncrypted
	case neitherDials(a, b) && thirdNodeRelays:
		return Relay, "neither can be called"
	case a.Hidden && b.Hidden:
		return NoPath, WhyNoRelay
	case a.Routed && b.Routed:
		return Tunnel, whyEncrypted
	}
	return Tunnel, "not on one link"
}

// Reasons that others decide by.
const (
	WhyNoRelay  = "neither can be called, and no node is there to relay"
	WhyNoTunnel = "one of the two has no WireGuard"

	whyNoIPv6Tunnel = "IPv6 between nodes needs WireGuard on both"
)

// LacksWireGuard reports whether a route is NotAdjacent because one of its two nodes has no WireGuard. The arguments are
// that route's Path and Why.
func LacksWireGuard(path Path, why string) bool {
	lacksOwnDevice := path == Tunnel || path == Relay
	return lacksOwnDevice || why == WhyNoTunnel || why == whyNoIPv6Tunnel
}

// TunnelEnd is this node's WireGuard device.
type TunnelEnd struct {
	Device string
	Index  int        // 0: there is none
	Source netip.Addr // of this node's subnet: the others let no other one in
	MTU    int
}
