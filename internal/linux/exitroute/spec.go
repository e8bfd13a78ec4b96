// Package exitroute plans how a node sends the internet traffic of some networks through another node, the exit node.
// It is pure: package noderules has the nftables rules, and package exitlock applies the plan. Read spec.go first.
//
// Two independent locks keep such traffic off the node's uplinks:
//
//  1. Routing rules select a table whose default route leads into the tunnel, or is unreachable.
//  2. An nftables table drops the traffic unless it leaves through the tunnel.
//
// Both locks match bridges and source addresses. A container may have further interfaces, so guest.go extends the locks to
// its other addresses, and plans a third lock inside the container.
//
// The node translates the source to its transit address (see package portforward), and the exit node masquerades that
// address. The exit carries only IPv4, so both locks refuse IPv6.
package exitroute

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink/nl"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules/layout"
)

const (
	// Label is the conntrack label of the connections that this node sends to its exit node.
	Label = layout.ExitLabel
	// BypassMark is the bit of the packet mark that exempts a packet from the routing rules. The marks of packages
	// portforward and uplinks have this bit too, so the replies of forwarded ports keep their routes.
	BypassMark = layout.ExitBypassMark
)

// Spec describes the networks of one node that have an exit. The zero Spec needs no rules or routes.
type Spec struct {
	Active bool // The node has such a network, even if none of its sources is known yet.

	// Networks has the treatment of each network with an exit, by name, for containers that await their interfaces.
	Networks map[string]Treatment `json:",omitempty"`

	Routed  Sources // These sources reach the internet through the tunnel.
	Blocked Sources // These sources have an exit that this node cannot use.
	// DirectBridges lists the bridges of the other networks. A bridge whose name begins with "br-" has no internet
	// access unless it is listed, because Docker may have created it for a network with an exit.
	DirectBridges []string
	// SharedBridges lists the DirectBridges on which a container of a network with an exit has had an interface. Only the
	// KnownPorts of these bridges have internet access, because Docker may start that container again without the agent.
	SharedBridges []string `json:",omitempty"`
	// KnownPorts lists the ports of the SharedBridges whose containers have been identified. WithGuests sets it.
	KnownPorts []string `json:",omitempty"`
	// Local lists the IPv4 and IPv6 destinations that keep their usual routes. The prefixes must not overlap.
	Local []netip.Prefix

	Tunnel  string     // The name of the WireGuard interface.
	MTU     int        // The MTU of the path to the exit node, or zero for the MTU of the tunnel.
	Transit netip.Addr // This node's transit address.
}

// Sources selects packets by their incoming bridge, or by their IPv4 or IPv6 source address.
type Sources struct {
	Bridges  []string
	Prefixes []netip.Prefix
}

func (s Sources) include(bridge string, source netip.Addr) bool {
	return slices.Contains(s.Bridges, bridge) || contains(s.Prefixes, source)
}

// Treatment says how a packet for the internet leaves the node.
type Treatment int

// These are the results of Spec.Treatment, from the least to the most restrictive.
const (
	Direct  Treatment = iota // by the host's usual route
	Routed                   // through the exit node
	Blocked                  // not at all
)

// Treatment returns what happens to a packet for the internet. bridge is "" if the packet does not come from a bridge.
func (s Spec) Treatment(bridge string, source netip.Addr) Treatment {
	switch {
	case s.Blocked.include(bridge, source):
		return Blocked
	case !s.Routed.include(bridge, source):
		return Direct
	case source.Is6():
		return Blocked
	}
	return Routed
}

// IsLocal reports whether a destination keeps its usual route.
func (s Spec) IsLocal(destination netip.Addr) bool { return contains(s.Local, destination) }

// Stale reports whether a conntrack entry contradicts s, because its network has gained or lost an exit. Such an entry
// must be deleted, since the kernel keeps the NAT decision of the first packet.
//
// An established TCP connection keeps its entry when its network gains an exit. The server's next segment then still
// reaches the container, whose acknowledgement gets a reset. Without the entry, a download would hang.
func (s Spec) Stale(f nlx.Flow, h Host) bool {
	source := f.Src.Addr()
	treatment := s.Treatment(h.bridgeOf(source), source)
	if f.HasLabel(Label) {
		return treatment != Routed
	}
	established := f.TCPState >= nl.TCP_CONNTRACK_ESTABLISHED
	return treatment != Direct && !established && !s.IsLocal(f.ReplySrc.Addr())
}

// NonPublic returns the IPv4 and IPv6 ranges that are not part of the internet.
func NonPublic() []netip.Prefix {
	ranges := publish.PrivateRanges(publish.Both)
	for _, text := range []string{"0.0.0.0/8", "127.0.0.0/8", "224.0.0.0/3", "fe80::/10", "ff00::/8"} {
		ranges = append(ranges, netip.MustParsePrefix(text))
	}
	return ranges
}

func contains(prefixes []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(a) })
}
