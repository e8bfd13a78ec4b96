package uplinks

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules/layout"
)

const (
	// MaxSourceRoutes is the maximum number of source routes on a host. Each route needs its own conntrack label and
	// packet mark, and Stellar reserves this many of each.
	MaxSourceRoutes = layout.SourceRoutes

	firstLabel = layout.FirstSourceRouteLabel
	// firstMark is the first of Stellar's packet marks. They use only the top byte, which few other programs' masks
	// cover.
	firstMark = layout.FirstSourceRouteMark
	markShift = 24
)

// Arrival pairs a host address with an interface on which connections to that address arrive.
type Arrival struct {
	Link nlx.Link
	Addr netip.Addr
}

// Arrivals pairs each address of an uplink with that uplink. An address on lo or on a dummy interface is paired with
// every uplink.
func (h Host) Arrivals(uplinks []nlx.Link) []Arrival {
	var out []Arrival
	for _, a := range h.Addrs {
		addr := a.Prefix.Addr()
		if addr.IsLoopback() || addr.IsLinkLocalUnicast() {
			continue
		}
		floating := a.Index == loIndex || slices.ContainsFunc(uplinks, func(l nlx.Link) bool { return l.Index == a.Index && l.Kind == "dummy" })
		for _, l := range uplinks {
			if floating || l.Index == a.Index {
				out = append(out, Arrival{l, addr})
			}
		}
	}
	return out
}

// SourceRoute is a group of host addresses that match the same `ip rule from …` rules.
//
// Those rules do not match a container's replies, because the kernel routes a reply before NAT restores the host's
// address. Stellar therefore tags the connections with Label, and sets Mark on their packets during the route lookup.
// It also installs a copy of each rule. The copy matches Mark instead of the source address.
type SourceRoute struct {
	Arrivals []Arrival
	Rules    []nlx.PolicyRule // the host's original rules
	Label    int
	Mark     uint32
}

// SourceRoutes groups the host's addresses by the `ip rule from …` rules that match them. It returns at most
// MaxSourceRoutes groups.
//
// Each group gets a conntrack label and a packet mark, which open connections use to find their route. Both are derived
// from the table number in the group's last rule, so that they normally stay the same when other groups change.
func (h Host) SourceRoutes(uplinks []nlx.Link) []SourceRoute {
	var out []SourceRoute
	for _, a := range h.Arrivals(uplinks) {
		var rules []nlx.PolicyRule
		for _, r := range h.Rules {
			if copyable(r) && r.Src.Contains(a.Addr) {
				rules = append(rules, r)
			}
		}
		if len(rules) == 0 {
			continue
		}
		i := slices.IndexFunc(out, func(s SourceRoute) bool { return slices.Equal(copies(s.Rules, 0), copies(rules, 0)) })
		if i >= 0 {
			out[i].Arrivals = append(out[i].Arrivals, a)
			continue
		}
		for try := range uint32(MaxSourceRoutes) {
			slot := (rules[len(rules)-1].Table + try) % MaxSourceRoutes
			mark := firstMark + slot<<markShift
			if !h.selects(mark) && !slices.ContainsFunc(out, func(s SourceRoute) bool { return s.Mark == mark }) {
				out = append(out, SourceRoute{Arrivals: []Arrival{a}, Rules: rules, Label: firstLabel + int(slot), Mark: mark})
				break
			}
		}
	}
	return out
}

// copyable reports whether r is a source rule of the host that matches only on addresses.
func copyable(r nlx.PolicyRule) bool {
	matchesOnlyAddresses := !r.Extended && r.Mask == 0 && (r.In == "" || r.In == "lo")
	return r.Protocol != Protocol && r.Lookup && r.Src.IsValid() && matchesOnlyAddresses
}

// copies returns a copy of each rule, changed to match the given packet mark instead of a source address.
func copies(rules []nlx.PolicyRule, mark uint32) []nlx.PolicyRule {
	var out []nlx.PolicyRule
	for _, r := range rules {
		r.Src, r.In, r.Mark, r.Mask, r.Protocol = netip.Prefix{}, "", mark, ^uint32(0), Protocol
		out = append(out, r)
	}
	return out
}

// selects reports whether any of the host's rules treats packets with this mark differently from unmarked packets.
func (h Host) selects(mark uint32) bool {
	return slices.ContainsFunc(h.Rules, func(r nlx.PolicyRule) bool {
		return r.Protocol != Protocol && ((mark^r.Mark)&r.Mask == 0) != (r.Mark&r.Mask == 0)
	})
}

// RoutesByMark reports whether the host has its own routing rules that match on marks. If so, enabling src_valid_mark
// would also change reverse path filtering for the host's traffic.
func (h Host) RoutesByMark() bool {
	return slices.ContainsFunc(h.Rules, func(r nlx.PolicyRule) bool { return r.Protocol != Protocol && r.Mask != 0 })
}
