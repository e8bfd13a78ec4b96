package check

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/netsetup"
)

// IPv6 holds the facts about IPv6 on this node. It is zero while IPv6 is off in the cluster.
type IPv6 struct {
	Prefix ula.Prefix
	// Host is the host-wide problem that keeps IPv6 from being set up on this node. It is zero if there is none.
	Host      cause.Finding
	Lacking   []NoIPv6    // running containers that have no IPv6 address
	Peers     []IPv6Peer  // the other nodes' subnets in the default network
	Published []Published // the ports that are open to IPv6 clients

	// The fields from here on are set by Collect.
	host.Snapshot
	Forwarding map[string]bool       // whether IPv6 is forwarded, by incoming interface
	IgnoresRA  map[string]bool       // the uplinks that ignore router advertisements because forwarding is on
	Routes     map[netip.Addr]string // the outgoing interface for each container and peer, or "" without a route
	IPv4Only   []IPv4Only
}

// The method "only" returns the published ports that serve IPv6 but not IPv4.
func (v IPv6) only() []Published {
	return slices.DeleteFunc(slices.Clone(v.Published), func(p Published) bool { return p.ServesIPv4() })
}

// NoIPv6 is a running container that has no IPv6 address.
type NoIPv6 struct{ Who, Name, Reason, Fix string }

// IPv6Peer is another node's IPv6 subnet.
type IPv6Peer struct {
	Name    string
	Subnet  netip.Prefix
	Problem cause.Finding // why IPv6 cannot reach the peer; zero if the tunnel works
	// ClosedPort is the tunnel's UDP port. It is set only if the peer's WireGuard handshakes do not arrive.
	ClosedPort uint16
}

// sample returns an address that a container of the peer may have.
func (p IPv6Peer) sample() netip.Addr { return p.Subnet.Addr().Next().Next() }

// IPv4Only is a published port whose program listens on IPv4 but not on IPv6.
type IPv4Only struct {
	Published
	Port    uint16 // the port inside the container
	Program string // empty if the program is unknown
}

// guest6 holds a container's IPv6 address, and the host interface that leads to the container.
type guest6 struct {
	netsetup.Endpoint
	addr   netip.Addr
	device string
}

// guests6 returns the containers that have an IPv6 address, according to the agent or to the host's routes and
// neighbour entries. It omits containers whose host interface has disappeared in the meantime.
func (f Facts) guests6() (out []guest6) {
	known := map[netip.Addr]bool{}
	for _, in := range f.Insides {
		known[in.IPv6Address] = true
	}
	for _, r := range f.IPv6.Tables {
		known[r.Dst.Addr()] = known[r.Dst.Addr()] || r.Dst.IsSingleIP()
	}
	for _, n := range f.IPv6.Neighbours {
		known[nlx.IP(n.IP)] = true
	}
	for i, e := range slices.Concat(f.Endpoints, f.Beside) {
		g := guest6{e, f.IPv6.Prefix.Addr(e.Addr), e.HostIfname}
		if !f.Routed && i < len(f.Endpoints) {
			g.device = f.Bridge
		}
		if _, there := f.IPv6.Link(e.HostIfname); there && known[g.addr] && len(out) < samples {
			out = append(out, g)
		}
	}
	return out
}

// fars6 returns an IPv6 address of each reachable peer in the default network. Only a running agent supplies IPv6.Peers, so
// fars6 falls back to the kernel's routes.
func (f Facts) fars6() (out []far) {
	for _, p := range f.IPv6.Peers {
		if p.Problem.Code == "" && f.Tunnel != "" {
			out = append(out, far{p.sample(), f.Tunnel})
		}
	}
	if len(f.IPv6.Peers) > 0 {
		return out
	}
	for _, p := range f.fars() {
		addr := f.IPv6.Prefix.Addr(p.addr)
		if device := f.subnetRoute6(addr); device != "" && f.networkOf(p.addr) == f.Network {
			out = append(out, far{addr, device})
		}
	}
	return out
}

// subnetRoute6 returns the interface of the route to the node's subnet that contains an IPv6 address, or "" without such a route.
func (f Facts) subnetRoute6(addr netip.Addr) string {
	for _, r := range f.IPv6.Tables {
		isSubnet := r.Dst.Bits() > f.IPv6.Prefix.Prefix().Bits()
		if r.Type == unix.RTN_UNICAST && isSubnet && r.Dst.Contains(addr) {
			return f.LinkName(r.Index)
		}
	}
	return ""
}

// uplink6 returns the interface of the host's IPv6 default route, or "" if no routing table has such a route.
func (f Facts) uplink6() string {
	if main := f.IPv6.Defaults(); len(main) > 0 {
		return f.LinkName(main[0].Index)
	}
	for _, r := range f.IPv6.Tables {
		if r.Type == unix.RTN_UNICAST && r.Dst.Bits() <= globalUnicastBits && r.Dst.Contains(outsider6) {
			return f.LinkName(r.Index)
		}
	}
	return ""
}

// globalUnicastBits is the prefix length of 2000::/3. Some hosts have a route to that prefix instead of a default
// route.
const globalUnicastBits = 3

// outsider6 and neighbour6 are sample client addresses for evaluating firewall rules. The first is global, and the
// second is private.
var outsider6, neighbour6 = netip.MustParseAddr("2001:db8:77::77"), netip.MustParseAddr("fd77:7777:7777::77")

// globalAddress returns a global IPv6 address of the host and the name of its uplink. Both are zero if no uplink has
// such an address.
func (f Facts) globalAddress() (netip.Addr, string) {
	for _, a := range f.IPv6.Addrs {
		if addr, name := a.Prefix.Addr(), f.LinkName(a.Index); addr.IsGlobalUnicast() && !addr.IsPrivate() && slices.Contains(f.Uplinks, name) {
			return addr, name
		}
	}
	return netip.Addr{}, ""
}

// forwarders6 returns the interfaces on which IPv6 packets of containers arrive.
func (f Facts) forwarders6(guests []guest6) (names []string) {
	for _, g := range guests {
		names = append(names, g.device)
	}
	if len(guests) > 0 {
		names = append(names, f.uplink6())
		if slices.ContainsFunc(f.IPv6.Peers, func(p IPv6Peer) bool { return p.Problem.Code == "" }) {
			names = append(names, f.Tunnel)
		}
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
}
