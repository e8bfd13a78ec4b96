package check

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/routes"
)

// routes passes on what package routes has found: it judges them, nobody else.
func (j *judgement) routes() {
	f := j.f
	for _, r := range f.Routes {
		subject, node := r.Destination.String(), "node "+r.Node
		if r.Path == routes.Router {
			if r.Node != "" {
				continue // told of the one route that leads to all of them
			}
			node = "the router " + r.Gateway.String()
		}
		switch r.State {
		case routes.Missing:
			if r.Kind == routes.Unreachable {
				j.warn(cause.RouteMissing, subject, fmt.Sprintf("the unreachable route for unassigned subnets is missing: %s", r.Reason),
					f.repair(cause.FixRoutes))
				continue
			}
			j.error(cause.RouteMissing, subject, fmt.Sprintf("the route to %s of %s is missing: %s", subject, node, r.Reason),
				f.repair(cause.FixRoutes))
		case routes.Conflict:
			if f.overlapped(r.Destination) {
				continue // told as what it is
			}
			j.error(cause.RouteForeign, subject, fmt.Sprintf("the route to %s of %s: %s", subject, node, r.Reason), cause.FixForeignRoute(r.Destination))
		case routes.NotAdjacent:
			if f.AgentDown != "" && (r.Path == routes.Tunnel || r.Path == routes.Relay) {
				continue // only the agent knows its tunnel
			}
			if r.Node == "" {
				j.error(cause.NotAdjacent, subject, fmt.Sprintf("%s: %s", node, r.Reason), cause.FixRouterNotAdjacent(r.Gateway))
				continue
			}
			j.error(cause.NotAdjacent, r.Node, fmt.Sprintf("node %s with %s: %s", r.Node, subject, r.Reason), cause.FixNotAdjacent(r.Gateway))
		}
	}
	for _, c := range f.Conditions {
		switch c.Name {
		case "rp_filter":
			j.errorFix(cause.RPFilter, c.Subject, c.Reason, cause.FixRPFilter(c.Subject))
		case "carrier":
			if !slices.Contains(f.Uplinks, c.Subject) {
				j.error(cause.UplinkDown, c.Subject, c.Reason, cause.FixCarrier(c.Subject))
			}
		case "overlap":
			if p, err := netip.ParsePrefix(c.Subject); err != nil || !slices.ContainsFunc(f.foreignRanges(), func(o nlx.TableRoute) bool { return o.Dst == p }) {
				j.error(cause.RangeOverlap, c.Subject, c.Reason, cause.FixOverlap)
			}
		}
	}
}

// foreignRanges are the links of the host, in a table that is asked for every packet,
// that use addresses of a subnet of the cluster.
func (f Facts) foreignRanges() []nlx.TableRoute {
	bridge, _ := f.Link(f.Bridge)
	var out []nlx.TableRoute
	for _, r := range f.Tables {
		network := f.rangeOf(r.Dst.Addr())
		if r.Protocol == routes.Protocol || r.Routed || r.Type != unix.RTN_UNICAST || r.Index == bridge.Index || r.Dst.Bits() <= network.Bits() ||
			!network.Overlaps(r.Dst) || dockerstate.IsBridgeName(f.LinkName(r.Index)) { // the agent reports such a bridge if it is outdated
			continue
		}
		if f.subnetOverlapping(r.Dst) != "" && f.asked(r.Table, r.Dst.Bits()) {
			out = append(out, r)
		}
	}
	return out
}

// overlapped reports whether a link of the host uses a part of the prefix.
func (f Facts) overlapped(p netip.Prefix) bool {
	return slices.ContainsFunc(f.foreignRanges(), func(r nlx.TableRoute) bool { return r.Dst.Overlaps(p) })
}

// asked reports whether a rule has the kernel look for every packet in a table, and
// take routes as long as these.
func (f Facts) asked(table uint32, bits int) bool {
	return table == unix.RT_TABLE_MAIN && f.Rules == nil || slices.ContainsFunc(f.Rules, func(r nlx.PolicyRule) bool {
		return r.Always && r.Lookup && r.Table == table && bits >= r.MinBits
	})
}

func (j *judgement) overlaps() {
	for _, r := range j.f.foreignRanges() {
		whose := j.f.subnetOverlapping(r.Dst)
		in := ""
		if r.Table != unix.RT_TABLE_MAIN {
			in = fmt.Sprintf(" in table %d", r.Table)
		}
		j.error(cause.RangeOverlap, r.Dst.String(), fmt.Sprintf("%s of this host has %s%s, which overlaps %s", j.f.LinkName(r.Index), r.Dst, in, whose), cause.FixOverlap)
	}
}

// rules judges what the kernel answered about packets of containers, where the main
// table is right and yet does not decide.
func (j *judgement) rules() {
	f := j.f
	for _, w := range f.Ways {
		i := slices.IndexFunc(f.Routes, func(r routes.Status) bool { return r.Kind == routes.Via && r.Destination == w.Peer.Subnet })
		if i < 0 || f.Routes[i].State != routes.OK || !f.forwards(f.senders()[0].door) || f.overlapped(w.Peer.Subnet) {
			continue
		}
		right := w.Answer.Err == nil && w.Answer.Type == unix.RTN_UNICAST && w.Answer.Via == f.Routes[i].Gateway && f.LinkName(w.Answer.Index) == f.Routes[i].Device
		if right || w.Answer.Err == nil && w.Answer.Table == unix.RT_TABLE_MAIN {
			continue
		}
		what := "rejects its packets"
		if w.Answer.Err == nil {
			what = fmt.Sprintf("sends its packets to %s (table %d)", f.LinkName(w.Answer.Index), w.Answer.Table)
		}
		j.errorFix(cause.RouteRule, w.Peer.Subnet.String(), fmt.Sprintf("the route to %s of node %s is right, but a policy rule (%s) %s", w.Peer.Subnet, w.Peer.Name, f.suspects(w.Answer.Table), what),
			cause.FixRuleTo(f.rangeOf(w.Peer.Subnet.Addr()), f.firstRule()))
	}
	if !f.Subnet.IsValid() {
		return
	}
	for _, s := range f.senders() {
		w, asked := f.Homeward[s.addr]
		if asked && w.Err == nil && w.Table != unix.RT_TABLE_MAIN && w.Table != unix.RT_TABLE_LOCAL && s.door != "" && f.LinkName(w.Index) != s.door && !f.overlapped(netip.PrefixFrom(s.addr, 32)) {
			j.errorFix(cause.RouteRule, f.Node, fmt.Sprintf("a policy rule (%s) sends packets for this node's containers to %s (table %d)", f.suspects(w.Table), f.LinkName(w.Index), w.Table),
				cause.FixRuleTo(f.rangeOf(s.addr), f.firstRule()))
		}
	}
}

// forwards reports whether forwarding is not known to be off on an interface.
func (f Facts) forwards(link string) bool {
	on, known := f.Forwarding[link]
	return on || !known
}

// isForeign reports whether a policy rule is neither the kernel's nor Stellar's.
func isForeign(r nlx.PolicyRule) bool {
	return r.Priority != 0 && r.Priority < 32766 && r.Protocol != routes.Protocol
}

// firstRule returns the lowest priority of other programs' policy rules.
func (f Facts) firstRule() uint32 {
	if i := slices.IndexFunc(f.Rules, isForeign); i >= 0 {
		return f.Rules[i].Priority
	}
	return math.MaxUint32
}

// suspects names the rules that may be meant.
func (f Facts) suspects(table uint32) string {
	var out []string
	for _, r := range f.Rules {
		if !isForeign(r) || table != 0 && r.Table != table {
			continue
		}
		out = append(out, fmt.Sprintf("priority %d", r.Priority))
	}
	if len(out) == 0 {
		return "ip rule lists them"
	}
	return strings.Join(out, ", ")
}

// wayOut: containers leave the cluster as the host does.
func (j *judgement) wayOut() {
	f := j.f
	if !f.Masquerade || !f.Subnet.IsValid() || f.Tables == nil {
		return
	}
	routed := slices.ContainsFunc(f.Tables, func(r nlx.TableRoute) bool { return r.Type == unix.RTN_UNICAST && r.Dst.Bits() <= halfOfAll })
	switch onlyIPv6 := f.Address.Addr().Is6(); {
	case routed:
	case !onlyIPv6:
		j.warnFix(cause.DefaultRoute, f.Node, "this host has no default route: its containers reach nothing outside of the cluster", cause.FixDefaultRoute())
	case !f.IPv6.Prefix.IsValid():
		j.warn(cause.DefaultRoute, f.Node, "this host has only IPv6, and its containers only IPv4: they reach nothing outside of the cluster", "stellar cluster set ipv6=on")
	}
	_, byMain := f.DefaultLink()
	for _, e := range f.Exits {
		// The kernel also refuses a source to which it has no route, and packets that it does not forward.
		home := f.Homeward[e.from.addr]
		refused := e.answer.Err != nil || e.answer.Type != unix.RTN_UNICAST
		if refused && byMain && slices.ContainsFunc(f.Rules, isForeign) && f.forwards(e.from.door) && home.Err == nil && f.LinkName(home.Index) == e.from.door {
			j.errorFix(cause.RouteRule, f.Node, fmt.Sprintf("the host has a default route, but a policy rule (%s) rejects containers' packets to the outside", f.suspects(0)),
				cause.FixRuleFrom(f.rangeOf(e.from.addr), f.firstRule()))
		}
	}
}

// halfOfAll: a VPN likes to lead everything to itself by two routes of this length.
const halfOfAll = 1
