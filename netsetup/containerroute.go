package netsetup

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/ula"
)

// A container with several interfaces routes by this scheme, whether they are all ours or not:
//
//	32000: from ADDR lookup 1000+IFINDEX   replies leave by the interface that owns the address
//	table 1000+IFINDEX: default via GATEWAY
//	main: OWN PREFIXES       metric 0
//	      GATEWAY, DNS       metric 100 with the default route, else 101+POSITION
//	      GRANTED PREFIXES   metric 200+POSITION   the network may connect to them
//	      GRANTED PREFIXES   metric 300+POSITION   they may connect to it: for replies of unbound UDP sockets
//
// Each interface has all of its routes, so removing one leaves the others complete.
const (
	sourceRulePriority = 32000 // after the rules of VPN programs in the container, before main
	sourceTableBase    = 1000
	gatewayMetric      = 100
	outboundMetric     = 200
	inboundMetric      = 300
	maxPosition        = outboundMetric - gatewayMetric - 2
)

var (
	defaultRoute  = netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	defaultRoute6 = netip.PrefixFrom(netip.IPv6Unspecified(), 0)
)

// routing holds the fields of a Spec that determine the container's routes.
type routing struct {
	network                            localNetwork
	defaultRoute, multihomed, ownTable bool
	position                           int
	onLink                             bool // the main table has routes to the network; see connectedRoutes
}

// needsSourceRule reports whether the container has other interfaces that replies could leave by.
func (r routing) needsSourceRule() bool { return r.multihomed || !r.defaultRoute }

// table returns the table of the routes to Stellar's networks.
func (r routing) table() uint32 {
	if r.ownTable {
		return ownTable
	}
	return unix.RT_TABLE_MAIN
}

// sourceTable returns the table for packets from the address of the interface with an index.
func sourceTable(index int) uint32 { return uint32(sourceTableBase + index) }

// containerRoute is a route of one interface in a container.
type containerRoute struct {
	dst    netip.Prefix
	via    netip.Addr // the gateway, or zero for an on-link route
	metric uint32
	table  uint32
}

// containerRoutes returns the IPv4 routes of a container's interface. The first is the default route, if the interface
// has it, and otherwise the route to the network. No other program's route may conflict with that first route.
func containerRoutes(n nodeState, r routing, index int) (routes []containerRoute) {
	w, table := r.network, r.table()
	add := func(metric int, prefixes ...netip.Prefix) {
		for _, dst := range prefixes {
			if !slices.ContainsFunc(routes, func(have containerRoute) bool { return have.dst == dst }) {
				routes = append(routes, containerRoute{dst, w.gateway, uint32(metric), table})
			}
		}
	}
	if r.defaultRoute {
		add(0, defaultRoute)
	}
	// Add explicit routes to the network. Otherwise another interface's route to the whole cluster, or a routed interface's
	// connected route, would take the traffic.
	if r.needsSourceRule() || w.routed {
		add(0, w.Prefix)
		add(0, n.networks.prefixesOf(w.Prefix)...)
	}
	switch {
	case r.multihomed:
		metric := gatewayMetric
		if !r.defaultRoute {
			metric += 1 + r.position
		}
		routes = append(routes, containerRoute{dst: single(w.gateway), metric: uint32(metric), table: table})
		add(metric, single(n.dns))
	case w.routed:
		if n.dns != w.gateway { // The DNS server is on the bridge. It needs a route in case another network takes the default route.
			routes = append(routes, containerRoute{dst: single(n.dns), via: w.gateway, table: unix.RT_TABLE_MAIN})
		}
		// For replies to the host, and for programs that add routes through the gateway, as VPN clients do.
		routes = append(routes, containerRoute{dst: single(w.gateway), table: unix.RT_TABLE_MAIN})
	}
	if !r.needsSourceRule() {
		return routes
	}
	for _, g := range n.networks.grants { // Each pair of prefixes has its own grant.
		if g.From == w.Prefix {
			add(outboundMetric+r.position, g.To)
		}
	}
	for _, g := range n.networks.grants {
		if g.To == w.Prefix {
			add(inboundMetric+r.position, g.From)
		}
	}
	if !w.routed && r.ownTable { // With ownTable, the kernel adds no connected route for the address.
		routes = append(routes, containerRoute{dst: w.Subnet, table: table})
	}
	if !w.routed {
		routes = append(routes, containerRoute{dst: w.Subnet, table: sourceTable(index)})
	}
	return append(routes, containerRoute{dst: defaultRoute, via: w.gateway, table: sourceTable(index)})
}

// containerRoutes6 returns the route to the cluster's IPv6 prefix, and the IPv6 counterparts of the routes to networks.
// They are in the main table even with Spec.OwnTable, because Docker's IPv6 pools do not overlap the prefix, and no IPv6
// rule can select packets without a source.
func containerRoutes6(ipv4 []containerRoute, r routing, p ula.Prefix, index int) (routes []containerRoute) {
	add := func(dst netip.Prefix, metric, table uint32) {
		routes = append(routes, containerRoute{dst, IPv6Gateway, metric6(metric, index), table})
	}
	if r.defaultRoute {
		add(p.Prefix(), 0, unix.RT_TABLE_MAIN)
	} else {
		add(p.Prefix(), uint32(1+r.position), unix.RT_TABLE_MAIN)
	}
	for _, route := range ipv4 {
		switch {
		case route.dst == defaultRoute:
			add(defaultRoute6, 0, route.table)
		case route.via.IsValid() && !route.dst.IsSingleIP(): // the gateway and the DNS server have no IPv6 address
			add(p.Subnet(route.dst), route.metric, unix.RT_TABLE_MAIN)
		}
	}
	return routes
}

// metric6 converts an IPv4 route metric to an IPv6 metric, preserving the order. The result is above 1024, so the
// default route of another network of the container wins, and it differs between interfaces, because the kernel balances
// over IPv6 routes with equal metrics.
func metric6(metric uint32, index int) uint32 { return (metric+2)*1000 + uint32(index%1000) }
