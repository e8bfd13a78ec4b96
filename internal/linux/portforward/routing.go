package portforward

import (
	"cmp"
	"hash/crc32"
	"maps"
	"math"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/uplinks"
)

const (
	// MaxListeners is the maximum number of listeners, that is, nodes that forward ports to this node. Each listener
	// needs its own conntrack label, packet mark and routing table, and Stellar reserves this many of each.
	MaxListeners = layout.ListenerSlots

	firstLabel = layout.FirstListenerLabel
	firstMark  = layout.FirstListenerMark
	firstTable = 1_470_000
)

// ReplyRoute is the default route for the replies to one listener. It is the only route of its table.
type ReplyRoute struct {
	NextHop
	Via         netip.Addr // the next hop's address, or zero for the tunnel
	MTU         int
	Mark, Table uint32
	Label       int // the conntrack label of the listener's connections
}

// IsReplyTable reports whether a routing table's number is in the range reserved for reply routes.
func IsReplyTable(table uint32) bool { return table >= firstTable && table < firstTable+MaxListeners }

// ReplyRoutes returns a route for each reachable listener, sorted by routing table.
func ReplyRoutes(s Spec, h Host) []ReplyRoute {
	return slices.SortedFunc(maps.Values(ReplyRoutesByListener(s, h)), func(a, b ReplyRoute) int { return cmp.Compare(a.Table, b.Table) })
}

// ReplyRoutesByListener returns the route back to each reachable listener, keyed by the listener's transit address.
//
// Open connections find their route by its conntrack label, packet mark and table number, so these numbers should be
// stable. They are therefore derived from a hash of the transit address. They stay the same when the path to the
// listener changes. Adding or removing another listener affects them only if two hashes collide.
func ReplyRoutesByListener(s Spec, h Host) map[netip.Addr]ReplyRoute {
	routes, seen := map[netip.Addr]ReplyRoute{}, map[netip.Addr]bool{}
	var used [MaxListeners]bool
	for _, t := range s.Targets {
		listener := t.From[0]
		if seen[listener] || len(seen) == MaxListeners {
			continue
		}
		slot := crc32.ChecksumIEEE(listener.AsSlice()) % MaxListeners
		for used[slot] {
			slot = (slot + 1) % MaxListeners
		}
		seen[listener], used[slot] = true, true
		if hop, ok := h.hop(t); ok {
			routes[listener] = ReplyRoute{hop, t.Via, t.MTU, firstMark + slot, firstTable + slot, firstLabel + int(slot)}
		}
	}
	return routes
}

// Route returns the route as the kernel lists it.
func (r ReplyRoute) Route() nlx.TableRoute {
	route := nlx.Route{
		Dst: netip.PrefixFrom(netip.IPv4Unspecified(), 0), Type: unix.RTN_UNICAST, Protocol: uplinks.Protocol,
		Index: r.Index, Via: r.Via, Routed: r.Via.IsValid(), MTU: uint32(r.MTU),
	}
	if !route.Routed {
		route.Scope = unix.RT_SCOPE_LINK
	}
	return nlx.TableRoute{Route: route, Table: r.Table}
}

// PolicyRules returns the routing rules that select a reply route by packet mark. They precede the host's own rules,
// because a VPN's rule would otherwise capture the replies.
//
// Incoming requests carry the same mark, so that they pass the reverse path filter. But requests must not take the
// reply route, so an extra rule sends them to the main table first:
//
//	32762: fwmark 0x92000000 iif stellar-wg lookup main
//	32763: fwmark 0x92000000 lookup 1470000
func PolicyRules(routes []ReplyRoute, have []nlx.PolicyRule) (out []nlx.PolicyRule) {
	first := uplinks.FirstForeignPriority(have)
	for _, r := range routes {
		rule := nlx.PolicyRule{Protocol: uplinks.Protocol, Mark: r.Mark, Mask: math.MaxUint32, Lookup: true}
		requests, replies := rule, rule
		requests.Priority, requests.In, requests.Table = first-2, r.Link, unix.RT_TABLE_MAIN
		replies.Priority, replies.Table = first-1, r.Table
		out = append(out, requests, replies)
	}
	return out
}
