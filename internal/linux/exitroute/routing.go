package exitroute

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/linux/uplinks"
)

const (
	// Table is the routing table whose default route leads into the tunnel. Only IPv4 has this table.
	Table = uplinks.FirstExitTable
	// BlockedTable is the routing table without a way to the internet.
	BlockedTable = uplinks.LastExitTable

	// The kernel deletes the route into the tunnel when the tunnel goes down. The unreachable route then applies.
	usualMetric, unreachableMetric = 1, 4000
)

var allIPv4, allIPv6 = netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0)

// Routes returns the routes of Table and BlockedTable for one address family, in the order in which to add them.
func Routes(s Spec, h Host, ipv6 bool) (routes []nlx.TableRoute) {
	add := func(table uint32, r nlx.Route) {
		r.Protocol = uplinks.Protocol
		routes = append(routes, nlx.TableRoute{Route: r, Table: table})
	}
	used := map[uint32]bool{}
	for _, r := range PolicyRules(s, nil, ipv6) {
		used[r.Table] = true
	}
	closed := closedIPv4
	if ipv6 {
		closed = closedIPv6
	}
	for _, table := range []uint32{Table, BlockedTable} {
		if !used[table] {
			continue
		}
		for _, r := range closed(s.Local) {
			add(table, r)
		}
	}
	if tunnel := h.upIndex(s.Tunnel); used[Table] && tunnel != 0 {
		add(Table, nlx.Route{Dst: allIPv4, Type: unix.RTN_UNICAST, Metric: usualMetric, Scope: unix.RT_SCOPE_LINK, Index: tunnel, MTU: uint32(s.MTU)})
	}
	return routes
}

// closedIPv4 returns routes that make all destinations unreachable, except the local ones. A throw route makes the
// kernel continue with the host's other routing rules.
func closedIPv4(local []netip.Prefix) (routes []nlx.Route) {
	for _, p := range local {
		if p.Addr().Is4() {
			routes = append(routes, nlx.Route{Dst: p, Type: unix.RTN_THROW, Metric: usualMetric})
		}
	}
	return append(routes, unreachable(allIPv4))
}

// closedIPv6 is like closedIPv4, but leaves the local destinations without a route. For IPv6, the fib expression of
// nftables takes a throw route for a missing route, so firewalls would drop the local packets.
func closedIPv6(local []netip.Prefix) (routes []nlx.Route) {
	for _, p := range portforward.Without(allIPv6, local) {
		routes = append(routes, unreachable(p))
	}
	return routes
}

func unreachable(p netip.Prefix) nlx.Route {
	return nlx.Route{Dst: p, Type: unix.RTN_UNREACHABLE, Metric: unreachableMetric}
}

// PolicyRules returns the routing rules of one address family. They precede the host's own rules in have, because a
// VPN's rule would otherwise capture the packets.
//
//	32763: iif br-0123456789ab fwmark 0/0x80000000 lookup 1470016
//	32763: from 10.223.0.0/24 fwmark 0/0x80000000 lookup 1470016
func PolicyRules(s Spec, have []nlx.PolicyRule, ipv6 bool) (rules []nlx.PolicyRule) {
	priority := uplinks.FirstForeignPriority(have) - 1
	add := func(sources Sources, table uint32) {
		unmarked := nlx.PolicyRule{IPv6: ipv6, Priority: priority, Protocol: uplinks.Protocol, Mask: BypassMark, Lookup: true, Table: table}
		for _, name := range sources.Bridges {
			byBridge := unmarked
			byBridge.In = name
			rules = append(rules, byBridge)
		}
		for _, p := range sources.Prefixes {
			if p.Addr().Is6() == ipv6 {
				bySource := unmarked
				bySource.Src = p
				rules = append(rules, bySource)
			}
		}
	}
	add(s.Blocked, BlockedTable)
	if ipv6 {
		add(s.Routed, BlockedTable)
	} else {
		add(s.Routed, Table)
	}
	return rules
}
