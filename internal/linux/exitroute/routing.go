package exitroute

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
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

// Routes returns the routes of Table and BlockedTable for one address family, in the order in which to add them. A
// throw route makes the kernel continue with the host's other routing rules.
//
//	throw 192.168.0.0/16
//	unreachable default metric 4000
//	default dev stellar-wg mtu 1440
func Routes(s Spec, h Host, ipv6 bool) (routes []nlx.TableRoute) {
	everything := netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	if ipv6 {
		everything = netip.PrefixFrom(netip.IPv6Unspecified(), 0)
	}
	add := func(table uint32, r nlx.Route) {
		r.Protocol = uplinks.Protocol
		routes = append(routes, nlx.TableRoute{Route: r, Table: table})
	}
	used := map[uint32]bool{}
	for _, r := range PolicyRules(s, nil, ipv6) {
		used[r.Table] = true
	}
	for _, table := range []uint32{Table, BlockedTable} {
		if !used[table] {
			continue
		}
		for _, p := range s.Local {
			if p.Addr().Is6() == ipv6 {
				add(table, nlx.Route{Dst: p, Type: unix.RTN_THROW, Metric: usualMetric})
			}
		}
		add(table, nlx.Route{Dst: everything, Type: unix.RTN_UNREACHABLE, Metric: unreachableMetric})
	}
	if tunnel := h.upIndex(s.Tunnel); used[Table] && tunnel != 0 {
		add(Table, nlx.Route{Dst: everything, Type: unix.RTN_UNICAST, Metric: usualMetric, Scope: unix.RT_SCOPE_LINK, Index: tunnel, MTU: uint32(s.MTU)})
	}
	return routes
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
