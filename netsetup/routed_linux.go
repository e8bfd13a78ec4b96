package netsetup

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// routedPath is the datapath without a bridge: each container has its address as a /32 and
// a link of its own to the host, which has a route to each.
//
//	host      169.254.1.1/32 on lo, scope link
//	          ADDR dev vethX proto 147 scope link src 169.254.1.1
//	          ADDR dev vethX lladdr MAC PERMANENT
//	          unreachable SUBNET proto 147 metric 4294967294
//	container ADDR/32 on eth0
//	          default via 169.254.1.1 dev eth0 proto 147 onlink
//	          169.254.1.1 dev eth0 lladdr HOST-MAC PERMANENT
//
// The gateway is an address of the host although the neighbour entries alone would
// carry packets. Otherwise what is sent to it would leave by the host's default
// route, and the host would speak to a container from whatever address its first
// interface has: one that changes, and to which a container that has a network of
// its own answers by that one. On lo it depends on no link, and with the scope of a
// link no connection to elsewhere is made from it.
//
// Nothing is asked for by ARP: both ends know each other from the start, and only
// a container's own address is believed (rp_filter).
type routedPath struct{ links *endpointLinks }

// routedSettings are those of a host's end. They are set before it comes up, and before
// its alias. A setting of all interfaces may be stricter, or, for rp_filter,
// looser (2): the guard's tables tell a container's packets by its link, too.
var routedSettings = []nlx.Setting{
	{Number: nlx.ConfForwarding, Value: 1},
	{Number: nlx.ConfRPFilter, Value: 1},
	{Number: nlx.ConfProxyARP, Value: 0},
	{Number: nlx.ConfAcceptRedirects, Value: 0},
	{Number: nlx.ConfSendRedirects, Value: 0},
	{Number: nlx.ConfAcceptSourceRoute, Value: 0},
	{Number: nlx.ConfRouteLocalnet, Value: 0},
}

func (routedPath) hostRequests(a *attachment) []nlx.Request {
	return []nlx.Request{
		setSysctls(a.host, a.index, routedSettings...),
		setAlias(a.host, a.index, a.alias),
		setUp(a.host, a.index),
		setNeighbour(a.host, a.index, a.spec.Addr, a.spec.MAC),
		addRoute(a.host, hostRoute(a.index, a.spec.Addr, RoutedGateway), nil),
	}
}

// hostRoute is the route to one address on a link. A zero src leaves the source to the kernel.
func hostRoute(index int, a, src netip.Addr) *netlink.Route {
	return &netlink.Route{LinkIndex: index, Dst: nlx.IPNet(netip.PrefixFrom(a, a.BitLen())), Src: src.AsSlice(), Scope: netlink.SCOPE_LINK, Protocol: protocol}
}

func (routedPath) containerRequests(a *attachment, dst netip.Prefix) []nlx.Request {
	viaGateway := func(dst netip.Prefix) *netlink.Route {
		return &netlink.Route{LinkIndex: a.peer, Dst: nlx.IPNet(dst), Gw: RoutedGateway.AsSlice(), Flags: unix.RTNH_F_ONLINK, Protocol: protocol}
	}
	requests := []nlx.Request{
		addAddr(a.guest, a.peer, netip.PrefixFrom(a.spec.Addr, 32)),
		setUp(a.guest, a.peer),
		setUp(a.guest, loIndex),
		setNeighbour(a.guest, a.peer, RoutedGateway, hostMACFor(a.spec.Addr)),
	}
	if a.spec.DefaultRoute && a.network.named {
		// Another network of the container may have a route to all of the cluster.
		requests = append(requests, addRoute(a.guest, viaGateway(a.network.Prefix), unix.EEXIST))
	}
	if dns := a.links.cfg.Gateway; dns != RoutedGateway && !a.spec.Multihomed {
		// The DNS server listens at the bridge's address, and another network may take the default route.
		requests = append(requests, addRoute(a.guest, viaGateway(netip.PrefixFrom(dns, dns.BitLen())), unix.EEXIST))
	}
	if !a.spec.DefaultRoute && !a.spec.Multihomed {
		// The host's address leads back to it. A route that another network of the
		// container has to it is left alone.
		requests = append(requests, addRoute(a.guest, hostRoute(a.peer, RoutedGateway, netip.Addr{}), unix.EEXIST))
	}
	route := viaGateway(dst)
	route.Table = int(a.routeTable())
	return append(requests, addRoute(a.guest, route, nil))
}

func (r routedPath) want(ep endpoint) linkState {
	want := linkState{alias: ep.alias, mac: hostMACFor(ep.Addr), mtu: ep.mtu, settings: routedSettings}
	if want.loopback = len(r.links.ports.publisher().Ports(ep.Addr)) > 0; want.loopback {
		want.settings = slices.Clone(want.settings)
		want.settings[len(want.settings)-1].Value = 1 // ConfRouteLocalnet
	}
	return want
}

// planEntries leaves a route of somebody else alone.
func (routedPath) planEntries(c *nlx.Conn, ep endpoint, have entries) (fixes []fix, err error) {
	if !neighbourRight(ep, have.neighbour) {
		fixes = append(fixes, fix{"neighbour", []nlx.Request{setNeighbour(c, ep.HostIndex, ep.Addr, ep.MAC)}})
	}
	route := []nlx.Request{addRoute(c, hostRoute(ep.HostIndex, ep.Addr, RoutedGateway), nil)}
	switch has := have.route; {
	case has == nil:
	case routeRight(ep, *has):
		return fixes, nil
	case has.Protocol != protocol:
		return fixes, fmt.Errorf("route of %s: %w: %s", ep.HostIfname, ErrHostRoute, ep.Addr)
	default:
		route = append([]nlx.Request{deleteRoute(c, has.Netlink())}, route...)
	}
	return append(fixes, fix{"endpoint route", route}), nil
}

// routeRight reports whether a route to a port's address is the one that it needs.
func routeRight(ep endpoint, r nlx.Route) bool {
	return r.Type == unix.RTN_UNICAST && r.Protocol == protocol && r.Index == ep.HostIndex && !r.Via.IsValid() && r.Src == RoutedGateway
}
