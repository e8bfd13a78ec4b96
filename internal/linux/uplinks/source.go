package uplinks

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/nlx"
)

const (
	// MaxSourceRoutes is the number of conntrack labels and packet marks that Stellar uses.
	MaxSourceRoutes = 32

	firstLabel = 128 - MaxSourceRoutes // other programs count from 0
	// firstMark and the following marks differ in the top byte only, which few masks cover.
	firstMark = 0x93 << markShift
	markShift = 24
)

// Arrival is an address of the host with an interface on which clients call it.
type Arrival struct {
	Link nlx.Link
	Addr netip.Addr
}

// Arrivals pairs each address of an uplink with that uplink. An address on lo or on a dummy
// interface is called on any of them.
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

// SourceRoute is a group of host addresses that the same `ip rule from …` rules select. The
// kernel routes a container's reply before it restores the host's address as the source, so
// those rules miss it. Connections get Label instead, their packets carry Mark during the route
// lookup, and copies of the rules select that mark.
type SourceRoute struct {
	Arrivals []Arrival
	Rules    []nlx.PolicyRule // the host's
	Label    int
	Mark     uint32
}

// SourceRoutes groups the arrivals that source rules select. A group's label and mark follow
// from its routing table, so that open connections keep their route when other groups change.
// Groups beyond MaxSourceRoutes are left out.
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

// copyable reports whether a rule routes the host's packets by their addresses alone.
func copyable(r nlx.PolicyRule) bool {
	return r.Protocol != Protocol && r.Lookup && r.Src.IsValid() && !r.Extended && r.Mask == 0 && (r.In == "" || r.In == "lo")
}

// copies returns source rules with a mark as their selector in place of the source.
func copies(rules []nlx.PolicyRule, mark uint32) []nlx.PolicyRule {
	var out []nlx.PolicyRule
	for _, r := range rules {
		r.Src, r.In, r.Mark, r.Mask, r.Protocol = netip.Prefix{}, "", mark, ^uint32(0), Protocol
		out = append(out, r)
	}
	return out
}

// selects reports whether one of the host's rules tells a mark from no mark.
func (h Host) selects(mark uint32) bool {
	return slices.ContainsFunc(h.Rules, func(r nlx.PolicyRule) bool {
		return r.Protocol != Protocol && ((mark^r.Mark)&r.Mask == 0) != (r.Mark&r.Mask == 0)
	})
}

// RoutesByMark reports whether the host has rules of its own that select marks. Then
// src_valid_mark would change the reverse path filter for the host's packets, too.
func (h Host) RoutesByMark() bool {
	return slices.ContainsFunc(h.Rules, func(r nlx.PolicyRule) bool { return r.Protocol != Protocol && r.Mask != 0 })
}
