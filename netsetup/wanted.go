package netsetup

import (
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/linux/nlx"
)

// An endpoint has these entries. LINK is the bridge, or the host's end of a routed endpoint.
//
//	           IPv4, bridge             IPv4, routed                      IPv6
//	host       FDB entry of MAC         ADDR dev LINK src 169.254.1.1     ADDR6 dev LINK src HOST6
//	           ADDR lladdr MAC          ADDR lladdr MAC                   ADDR6 lladdr MAC
//	container  ADDR/SUBNET-BITS         ADDR/NETWORK-BITS metric 4096     ADDR6/128, no link-local one
//	           GATEWAY lladdr LINK-MAC  169.254.1.1 lladdr LINK-MAC       fe80::1 lladdr LINK-MAC
//
// containerRoutes adds the container's routes. All neighbour entries are permanent, so nobody sends
// ARP or neighbour discovery; learned entries would share one table with room for 1,024.

// subnetMetric is the metric of a routed interface's connected route. Programs use that route and the interface's
// address to discover their local subnet. The route carries no traffic, because the route through the gateway has a
// lower metric.
const subnetMetric = 4096

// hostMetric6 is the kernel's default metric for IPv6 routes.
const hostMetric6 = 1024

// IPv6Gateway is the IPv6 next hop of all containers. No interface has this address: a container
// has a permanent neighbour entry for it, so there is no neighbour discovery.
var IPv6Gateway = netip.MustParseAddr("fe80::1")

// quietPort holds the flags for the bridge's ports. The bridge has static MAC entries and answers ARP itself, so it
// neither learns nor floods.
//
// GroupFwdMask makes the bridge treat link-local multicast like other traffic, so that it cannot bypass Stellar's check
// for spoofed source addresses. The mask omits bit 1, which stands for pause frames, because the bridge always drops
// those.
var quietPort = nlx.BridgePort{ProxyARP: true, ProxyARPWiFi: true, GroupFwdMask: 0xffff &^ (1 << 1)}

// routedSettings lists the sysctls of a routed host-side interface, except route_localnet.
//
// The strict rp_filter in this list is not enough to prevent spoofing, because net.ipv4.conf.all.rp_filter=2 overrides
// it. The nftables rules therefore check source addresses too.
var routedSettings = []nlx.Setting{
	{Number: nlx.ConfForwarding, Value: 1},
	{Number: nlx.ConfRPFilter, Value: 1},
	{Number: nlx.ConfProxyARP, Value: 0},
	{Number: nlx.ConfAcceptRedirects, Value: 0},
	{Number: nlx.ConfSendRedirects, Value: 0},
	{Number: nlx.ConfAcceptSourceRoute, Value: 0},
}

// nodeState holds the node-wide inputs for computing an endpoint's wanted kernel state.
type nodeState struct {
	networks       *networkList
	dns            netip.Addr
	bridge         int // the bridge's index, or 0 without a bridge
	bridgeMAC      net.HardwareAddr
	bridgeFiltered bool       // all ports of the bridge have loopbackFilter
	prefix         ula.Prefix // zero if IPv6 is off
	hostAddr6      netip.Addr
}

// endpointState is the kernel state that an endpoint must have.
type endpointState struct {
	link       linkState
	ipv4, ipv6 familyState // ipv6 is zero while IPv6 is off
}

// linkState is the wanted configuration of an endpoint's host-side veth interface.
type linkState struct {
	alias    string
	mac      net.HardwareAddr
	mtu      int
	master   int
	port     nlx.BridgePort // applies only if master is set
	settings []nlx.Setting
	loopback bool // the link has loopbackFilter
}

type familyState struct {
	host  hostEntries
	guest guestState // valid only for an endpoint that this process has attached
}

// hostEntries are the host's entries for one address of an endpoint.
type hostEntries struct {
	addr    netip.Addr
	mac     net.HardwareAddr // nil if not known yet
	link    int              // the interface for the neighbour entry, or 0 if the bridge is missing
	marked  bool             // the neighbour entry has our protocol
	fdbPort int              // the bridge port to which mac is pinned, or 0
	route   nlx.Route        // zero if the bridge's connected route covers addr
}

// guestState is the wanted state of a container's interface for one address family.
type guestState struct {
	index      int
	addr       netip.Prefix
	addrFlags  int
	addrMetric uint32 // the metric of the connected route
	gateway    netip.Addr
	gatewayMAC net.HardwareAddr
	routes     []containerRoute
	sourceRule bool
}

// wantedState computes the kernel state that an endpoint must have. It is pure. publishes says whether the endpoint has
// published ports.
func wantedState(n nodeState, ep endpoint, publishes bool) endpointState {
	link := linkState{alias: ep.alias, mac: hostMACFor(ep.Addr), mtu: ep.mtu}
	host := hostEntries{addr: ep.Addr, mac: ep.MAC}
	guest := guestState{index: ep.guest.index, gateway: ep.routing.network.gateway, sourceRule: ep.routing.needsSourceRule()}
	guest.routes = containerRoutes(n, ep.routing, guest.index)
	if ep.Routed {
		localnet := nlx.Setting{Number: nlx.ConfRouteLocalnet}
		if publishes {
			localnet.Value = 1
		}
		link.settings, link.loopback = append(slices.Clip(routedSettings), localnet), publishes
		host.link, host.route = ep.HostIndex, hostRoute(ep.HostIndex, ep.Addr, RoutedGateway)
		guest.addr, guest.gatewayMAC = netip.PrefixFrom(ep.Addr, ep.routing.network.Prefix.Bits()), link.mac
		if ep.routing.ownTable { // Docker's pools may lie inside the prefix
			guest.addrFlags = unix.IFA_F_NOPREFIXROUTE
		} else {
			guest.addrMetric = subnetMetric
		}
	} else {
		link.master, link.port, link.loopback = n.bridge, quietPort, n.bridgeFiltered
		link.port.Hairpin = publishes // with br_netfilter, a connection to its own published port returns by the bridge
		host.link, host.fdbPort = n.bridge, ep.HostIndex
		host.marked = true // the entry outlives the endpoint's link
		guest.addr, guest.gatewayMAC = netip.PrefixFrom(ep.Addr, ep.routing.network.Subnet.Bits()), n.bridgeMAC
		if ep.routing.ownTable {
			guest.addrFlags = unix.IFA_F_NOPREFIXROUTE
		}
	}
	state := endpointState{link: link, ipv4: familyState{host, guest}}
	if addr := n.prefix.Addr(ep.Addr); addr.IsValid() {
		state.ipv6.host = hostEntries{addr: addr, mac: ep.MAC, link: host.link, marked: true, route: hostRoute(host.link, addr, n.hostAddr6)}
		guest.addr, guest.addrFlags, guest.addrMetric, guest.gateway = single(addr), 0, 0, IPv6Gateway
		guest.routes = containerRoutes6(guest.routes, ep.routing, n.prefix, guest.index)
		state.ipv6.guest = guest
	}
	state.ipv4.guest.routes = append(state.ipv4.guest.routes, connectedRoutes(n, ep.routing)...)
	return state
}

// hostRoute is the host's route to one address on a link.
func hostRoute(index int, a, src netip.Addr) nlx.Route {
	r := nlx.Route{Dst: single(a), Index: index, Src: src, Protocol: protocol, Type: unix.RTN_UNICAST}
	if a.Is6() {
		r.Metric = hostMetric6
	} else {
		r.Scope = unix.RT_SCOPE_LINK
	}
	return r
}

func single(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }
