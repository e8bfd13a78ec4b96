package netsetup

import (
	"net/netip"
	"slices"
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

// containerRoute is a route of one interface in a container.
type containerRoute struct {
	dst    netip.Prefix
	via    netip.Addr // zero: on link
	metric uint32
	source bool // it is in the interface's own table, not in main
}

// needsSourceRule reports whether the container has other interfaces that replies could leave by.
func (s Spec) needsSourceRule() bool { return s.Multihomed || !s.DefaultRoute }

// containerRoutes returns the routes of an interface in network w, except the default route of
// the main table. dns is the address of the DNS server.
func (r *networkList) containerRoutes(s Spec, w localNetwork, dns netip.Addr) []containerRoute {
	var routes []containerRoute
	add := func(metric int, prefixes ...netip.Prefix) {
		for _, dst := range prefixes {
			if !slices.ContainsFunc(routes, func(have containerRoute) bool { return have.dst == dst }) {
				routes = append(routes, containerRoute{dst: dst, via: w.gateway, metric: uint32(metric)})
			}
		}
	}
	if s.needsSourceRule() || w.named {
		add(0, r.prefixesOf(w.Prefix)...)
	}
	if !s.needsSourceRule() {
		return routes
	}
	if s.Multihomed {
		metric := gatewayMetric
		if !s.DefaultRoute {
			metric += 1 + s.Position
		}
		routes = append(routes, containerRoute{dst: netip.PrefixFrom(w.gateway, 32), metric: uint32(metric)})
		add(metric, netip.PrefixFrom(dns, 32))
	}
	for _, g := range r.grants { // there is one for each pair of prefixes
		if g.From == w.Prefix {
			add(outboundMetric+s.Position, g.To)
		}
	}
	for _, g := range r.grants {
		if g.To == w.Prefix {
			add(inboundMetric+s.Position, g.From)
		}
	}
	if !w.routed && s.OwnTable { // the address brings no route then
		routes = append(routes, containerRoute{dst: w.Subnet})
	}
	if !w.routed {
		routes = append(routes, containerRoute{dst: w.Subnet, source: true})
	}
	return append(routes, containerRoute{dst: defaultRoute, via: w.gateway, source: true})
}
