// Package portforward plans how the kernel forwards a port of one node, the listener, to a container on any node. It is
// pure: the agent applies its routes and routing rules in package netsetup, and package noderules has its nftables
// rules. Read spec.go first.
//
// Each node has a transit address, the last one of its subnet, which is on no interface. The listener translates
// only the destination, to the transit address of the container's node and the forward's transit port. That node
// translates again, to the container. So both firewalls see an ordinary published port, and the listener need
// not know which container the other node has chosen.
//
// The container's node labels such connections, and routes their replies back to the listener by a packet mark. Clients
// outside the cluster keep their addresses. Clients inside it get the listener's transit address, so that no
// client can impersonate a container or a node. A container without its own way to the target gets the listener's public
// address instead, because many programs trust private addresses.
package portforward

import (
	"net"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/publish"
)

// Spec describes one node's forwarded ports. The zero Spec needs no rules or routes.
type Spec struct {
	Listeners []Listener `json:"listeners,omitempty"`
	Targets   []Target   `json:"targets,omitempty"`
	// Members lists the addresses of the other nodes' network interfaces.
	Members []netip.Addr `json:"members,omitempty"`
	// Public is this node's public address, if the node is a listener and knows that address.
	Public netip.Addr `json:"public,omitzero"`
	// GuardTunnel forces the firewall to filter tunnel packets whose source is outside the cluster. It is set when no
	// entry in Targets needs such packets, but WireGuard may still accept them.
	GuardTunnel bool `json:"guardTunnel,omitempty"`
	// Exit is this node's part in the networks' exits.
	Exit Exit `json:"exit,omitzero"`
}

// Destination is where the connections to a range of ports go.
type Destination struct {
	// Ports is the port mapping. Connections arrive at the range that starts at Ports.HostPort, and are translated to
	// the range that starts at Ports.Container.
	Ports publish.Range `json:"ports"`
	Addr  netip.Addr    `json:"addr,omitzero"` // zero if no container serves the ports
	// Delivery is set if Addr belongs to a container of this node.
	Delivery Delivery `json:"delivery,omitzero"`
	// Others lists the service's replicas other than Addr. They get no new connections, but their open TCP connections
	// continue.
	Others []netip.AddrPort `json:"others,omitempty"`
}

// Listener is a range of ports on which this host accepts clients.
type Listener struct {
	Destination
	// Remotes lists the addresses in Addr and Others that are other nodes' transit addresses.
	Remotes []netip.Addr `json:"remotes,omitempty"`
	// Via is the address of the destination node. It is set only if the path to that node is unencrypted.
	Via netip.Addr `json:"via,omitzero"`
	// Restricted is true if the port has an allow-list. Of the sources outside the cluster, it then admits only Clients.
	Restricted bool           `json:"restricted,omitempty"`
	Clients    []netip.Prefix `json:"clients,omitempty"`
	// Containers is nil if the port treats containers as it treats the host's programs and its guests, as a port for
	// private clients does.
	Containers *Containers `json:"containers,omitempty"`
}

// Containers says how a public port treats the containers that call it.
type Containers struct {
	// Insiders lists the containers that reach the port's target anyway. The allow-list does not apply to them.
	Insiders []netip.Prefix `json:"insiders,omitempty"`
	// AdmitsVisitors is true if all other containers may connect, with Spec.Public as their address.
	AdmitsVisitors bool `json:"admitsVisitors,omitempty"`
}

// Target is a range of transit ports through which another node reaches a local container.
type Target struct {
	Destination
	// From lists the source addresses that the listening node uses for its own connections to the container. The first
	// is always that node's transit address; see TransitAddress.
	From []netip.Addr `json:"from"`
	// HostOnly is true if the listening node binds the port to a loopback address. All valid connections then come from
	// that node itself, so only the source addresses in From are admitted.
	HostOnly bool `json:"hostOnly,omitempty"`
	// Via is the listener's address if the path is unencrypted. It is zero if the path uses the tunnel.
	Via netip.Addr `json:"via,omitzero"`
	MTU int        `json:"mtu,omitempty"` // the path's MTU, or zero to use the interface's MTU
}

// Host describes the node's interfaces, addresses and routes.
type Host struct {
	Transit netip.Addr
	Gateway netip.Addr // an address of the host that its containers can answer to
	DNS     netip.Addr // the address of Stellar's DNS server, if any
	Group   []byte     // the interface group of the containers' links
	Tunnel  NextHop    // zero if the node does not use WireGuard
	Uplinks []string
	Cluster []netip.Prefix // the ranges of all networks
	LAN     []netip.Prefix // the prefixes that the host reaches without its default route
	// NextHops holds the next hop for each directly connected node, keyed by Listener.Via or Target.Via.
	NextHops map[netip.Addr]NextHop
	// RouteErrors holds the error for each reply route that the kernel has refused, keyed by routing table.
	RouteErrors map[uint32]error
}

// NextHop is how the host reaches another node.
type NextHop struct {
	Link  string
	Index int
	// Prefix is the subnet of the shared link, and MAC is the other node's MAC address. If Ethernet is true, the next hop is
	// unusable until MAC is known.
	Prefix   netip.Prefix
	MAC      net.HardwareAddr
	Ethernet bool
}

// TransitAddress returns a node's transit address, which is the last address of its subnet in the default network. No
// container gets that address.
func TransitAddress(subnet netip.Prefix) netip.Addr {
	a := subnet.Masked().Addr().As4()
	for i, mask := range net.CIDRMask(subnet.Bits(), 32) {
		a[i] |= ^mask
	}
	return netip.AddrFrom4(a)
}

// Empty reports whether the node needs no rules for forwarded ports or exits.
func (s Spec) Empty() bool {
	return len(s.Listeners)+len(s.Targets) == 0 && !s.GuardTunnel && s.Exit.Equal(Exit{})
}

// Remotes returns the remote transit addresses of all s.Listeners and of the exit's clients, sorted and without duplicates.
func (s Spec) Remotes() (addrs []netip.Addr) {
	addrs = slices.Clone(s.Exit.Clients)
	for _, l := range s.Listeners {
		addrs = append(addrs, l.Remotes...)
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return slices.Compact(addrs)
}

// TunnelListener returns the transit address of the node that forwards external traffic to this node through the
// tunnel: the exit node, or the listener of a forwarded port. It returns the zero address if no node does.
//
// External clients keep their source addresses, so that node's allowed IPs must cover all external addresses. There is
// at most one such node, because WireGuard assigns each allowed IP to a single peer.
func (s Spec) TunnelListener() netip.Addr {
	if s.Exit.Gateway.IsValid() {
		return s.Exit.Gateway
	}
	if i := slices.IndexFunc(s.Targets, func(t Target) bool { return !t.Via.IsValid() && !t.HostOnly }); i >= 0 {
		return s.Targets[i].From[0]
	}
	return netip.Addr{}
}

// ListenerSources returns the addresses outside the cluster that TunnelListener uses as its own. They may lie in this
// host's LAN, if both machines have one provider.
func (s Spec) ListenerSources() (sources []netip.Prefix) {
	listener := s.TunnelListener()
	for _, t := range s.Targets {
		if t.From[0] != listener {
			continue
		}
		for _, a := range t.From[1:] {
			sources = append(sources, netip.PrefixFrom(a, a.BitLen()))
		}
	}
	return sources
}

// hop returns the next hop towards a target's listener. ok is false if the link or a required MAC address is unknown,
// because the rules then cannot recognise the listener's packets.
func (h Host) hop(t Target) (hop NextHop, ok bool) {
	hop = h.Tunnel
	if t.Via.IsValid() {
		hop = h.NextHops[t.Via]
	}
	return hop, hop.Index != 0 && (!hop.Ethernet || hop.MAC != nil)
}

// Reaches reports whether this host can route replies back to the node that forwards t's ports. If it cannot, t admits
// no clients.
func (h Host) Reaches(s Spec, t Target) bool {
	_, ok := ReplyRoutesByListener(s, h)[t.From[0]]
	return ok
}

// RouteError returns why the kernel lacks the route for a target's replies, or nil.
func (h Host) RouteError(s Spec, t Target) error {
	return h.RouteErrors[ReplyRoutesByListener(s, h)[t.From[0]].Table]
}

// Admits reports whether this host lets the given client address connect to the ports of t.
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

// OutsideSources returns the fewest prefixes that cover all IPv4 addresses outside the cluster and the LAN. A WireGuard
// peer with these allowed IPs cannot spoof cluster or LAN addresses, even if the nftables rules are missing.
func (h Host) OutsideSources() []netip.Prefix {
	return Without(netip.PrefixFrom(netip.IPv4Unspecified(), 0), slices.Concat(h.Cluster, h.LAN))
}

// Without returns the fewest prefixes that cover all addresses of p outside the excluded prefixes. p must be masked.
func Without(p netip.Prefix, excluded []netip.Prefix) []netip.Prefix {
	excluded = slices.DeleteFunc(slices.Clone(excluded), func(e netip.Prefix) bool { return !e.Overlaps(p) })
	if len(excluded) == 0 {
		return []netip.Prefix{p}
	}
	if slices.ContainsFunc(excluded, func(e netip.Prefix) bool { return e.Bits() <= p.Bits() }) {
		return nil
	}
	upper := p.Addr().AsSlice()
	upper[p.Bits()/8] |= 0x80 >> (p.Bits() % 8)
	upperAddr, _ := netip.AddrFromSlice(upper) // The slice has the length of an address.
	return append(Without(netip.PrefixFrom(p.Addr(), p.Bits()+1), excluded), Without(netip.PrefixFrom(upperAddr, p.Bits()+1), excluded)...)
}
