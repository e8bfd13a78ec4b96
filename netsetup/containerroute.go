package netsetup

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/ula"
)

// If a container has several interfaces, each Stellar interface gets the following rule and routes. It does not matter
// who created the other interfaces.
//
//	32000: from ADDR lookup 1000+IFINDEX   replies leave by the interface that owns the address
//	table 1000+IFINDEX: default via GATEWAY
//	main: OWN PREFIXES       metric 0
//	      GATEWAY, DNS       metric 100 if the interface has the default route, else 101+POSITION
//	      OUTBOUND PREFIXES  metric 200+POSITION
//	      INBOUND PREFIXES   metric 300+POSITION
//
// POSITION is Spec.Position, the rank of the interface within the container. OUTBOUND PREFIXES are the networks that a
// grant lets the container connect to. INBOUND PREFIXES are the networks that may connect to the container. They need
// routes because replies from an unbound UDP socket do not match rule 32000.
//
// Interfaces share no routes, so that one interface can be removed without affecting the others.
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
	noDNSRoute                         bool
}

// needsSourceRule reports whether the container has other interfaces that replies could leave by.
func (r routing) needsSourceRule() bool { return r.multihomed || !r.defaultRoute }

// table returns the ID of the routing table that the container uses to reach Stellar's networks.
func (r routing) table() uint32 {
	if r.ownTable {
		return ownTable
	}
	return unix.RT_TABLE_MAIN
}

// sourceTable returns the number of an interface's own routing table. The table routes packets sent from that
// interface's address.
func sourceTable(index int) uint32 { return uint32(sourceTableBase + index) }

// containerRoute is a route of one interface in a container.
type containerRoute struct {
	dst    netip.Prefix
	via    netip.Addr // the gateway, or zero for an on-link route
	metric uint32
	table  uint32
}

// containerRoutes returns the IPv4 routes for a container's interface.
//
// The first element is the interface's primary route. That is the default route if the interface carries it, and
// otherwise the route to the interface's network. The order matters because Attach checks only the primary route for
// conflicts: it fails if another program already routes that destination.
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
	// Route the network's own prefixes explicitly, because a default route would lose to any more specific route. For
	// example, another interface may have a route for the whole cluster. In routed mode, the kernel also adds an
	// on-link route for the prefix, which bypasses the gateway.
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
		if !r.noDNSRoute {
			add(metric, single(n.dns))
		}
	case w.routed:
		if n.dns != w.gateway && !r.noDNSRoute { // The DNS server is on the bridge. It needs a route in case another network takes the default route.
			routes = append(routes, containerRoute{dst: single(n.dns), via: w.gateway, table: unix.RT_TABLE_MAIN})
		}
		// Add a direct route to the gateway. Replies to the host use it. Programs such as VPN clients also need it in
		// order to add their own routes via the gateway.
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

// containerRoutes6 returns the IPv6 routes for a container's interface. It adds a route to the cluster's IPv6 prefix,
// and converts the IPv4 network routes to IPv6.
//
// These routes go into the main table even if Spec.OwnTable is set. A separate table is unnecessary, because Docker's
// IPv6 pools do not overlap the prefix. It would not work either, because an IPv6 rule cannot match packets that have
// no source address yet.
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

// metric6 converts an IPv4 route metric to an IPv6 metric, preserving the order of metrics.
//
// The result is above the kernel's default of 1024, so that a default route from another network takes precedence. The
// result also depends on the interface index, because the kernel would balance traffic across IPv6 routes with equal
// metrics.
func metric6(metric uint32, index int) uint32 { return (metric+2)*1000 + uint32(index%1000) }
