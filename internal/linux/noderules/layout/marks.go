package layout

import "stellar.io/stellar/internal/base/publish"

// This file lists every packet mark, conntrack label and conntrack zone that Stellar uses. Open connections keep their
// labels during an upgrade, and users refer to some numbers in their own rules, so no number may change. Stellar sets
// no connection mark.

// These are the single bits that Stellar sets in packet marks on a host.
const (
	// ApprovedMark lets a packet of a managed bridge through iptables.
	ApprovedMark = 1 << 26
	// ForwardedMark lets a packet of a forwarded port through iptables, on Docker's bridges.
	ForwardedMark = 1 << 27
	// PinMark makes the bridge table check a packet's outgoing port. It is set after ForwardedMark has been removed.
	PinMark = ForwardedMark
	// LoopbackReplyMark lets a reply to 127.0.0.1 through the tc filter. Such a reply is for the host, and is not forwarded.
	LoopbackReplyMark = ForwardedMark
	// ReassignedMark keeps a container that has inherited a Docker address from sending with the previous owner's lease.
	ReassignedMark = 1 << 29
	// KnownPortMark tells the tables of an exit that the agent has identified a packet's bridge port. It ends in prerouting.
	KnownPortMark = 1 << 30
	// ExitBypassMark exempts a packet from the routing rules of an exit. The routing marks below have this bit too.
	ExitBypassMark = 1 << 31
)

// These routing marks replace a packet's whole mark on a host, and only during the route lookup.
const (
	// FirstListenerMark plus a listener's slot routes the replies of forwarded ports to that listener.
	FirstListenerMark = 0x92 << 24
	// FirstSourceRouteMark is the mark of the host's first source route. Each further route adds 1 to the top byte.
	FirstSourceRouteMark = 0x93 << 24
)

// These are the conntrack labels on a host. Stellar uses the highest labels, because other programs start at 0.
const (
	VisitorLabel          = 71                    // A container calls a forwarded port with the listener's public address.
	ExitClientLabel       = 72                    // An exit node forwards the connection to the internet.
	ExitLabel             = 73                    // This node sends the connection to its exit node.
	DNSLabel              = 75                    // Destination NAT has sent the query to the DNS server's port.
	FromLeaseLabel        = 76                    // The source was translated from Docker's address to the lease.
	FirstListenerLabel    = 77                    // This label plus a slot identifies the listener of a forwarded connection.
	TargetLabel           = publish.TargetLabel   // 93: Another node has forwarded the connection to this node.
	ListenerLabel         = publish.ListenerLabel // 94: The connection is for a port that this node forwards.
	LeaseLabel            = 95                    // The destination was translated from the lease to Docker's address.
	FirstSourceRouteLabel = 96                    // This label plus a number identifies the source route for the replies.

	// ListenerSlots and SourceRoutes count the labels from FirstListenerLabel and from FirstSourceRouteLabel.
	ListenerSlots, SourceRoutes = TargetLabel - FirstListenerLabel, 128 - FirstSourceRouteLabel
)

// These numbers are used in a container's network namespace, where they cannot collide with the host's.
const (
	// ViaDockerLabel is the label of the connections that use Docker's interface, although their socket has the lease.
	ViaDockerLabel = 74
	// ViaStellarLabel is the label of the connections that use Stellar's interface, although their socket has Docker's address.
	ViaStellarLabel = 76
	// ViaStellarMark and ViaDockerMark, plus the index of Stellar's interface, route the packets of those connections.
	ViaStellarMark, ViaDockerMark = 0x91 << 24, 0x93 << 24
	// RelayZone is the conntrack zone of the UDP queries that NAT sends to Stellar's DNS server.
	RelayZone = 147
)
