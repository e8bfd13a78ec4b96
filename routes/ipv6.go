package routes

import (
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/linux/nlx"
)

// ipv6Metric is what the kernel makes of metric 0 in an IPv6 route.
const ipv6Metric = 1024

// IPv6Path is how IPv6 packets reach a peer. They always take the path of encrypt=always, so they
// need neither IPv6 on the uplinks nor routes in routers.
type IPv6Path struct {
	Path Path   // Tunnel, Relay or NoPath; "": IPv6 is off, or the peer is a client
	Why  string // it is that path
	MTU  int    // 0: that of the device
}

// ipv6Between is Between for IPv6.
func (policy Policy) ipv6Between(a, b Side) IPv6Path {
	if !policy.IPv6.IsValid() {
		return IPv6Path{}
	}
	policy.Encrypt = true
	path, why := Between(a, b, policy)
	switch {
	case a.Legacy || b.Legacy:
		path, why = NoPath, "the node's version of Stellar has no IPv6"
	case a.NoIPv6 || b.NoIPv6:
		path, why = NoPath, "the node's host has IPv6 disabled, or cannot set it up"
	case !a.Tunnels || !b.Tunnels:
		why = "IPv6 between nodes needs WireGuard on both"
	case path == Relay && policy.RelayNoIPv6:
		path, why = NoPath, "the relay's host has IPv6 disabled, or cannot set it up"
	case path == Tunnel:
		why = "IPv6 always takes the tunnel"
	}
	return IPv6Path{Path: path, Why: why}
}

// ipv6Subnets returns the IPv6 prefixes of IPv4 ones; none while IPv6 is off.
func ipv6Subnets(prefix netip.Prefix, subnets ...netip.Prefix) (out []netip.Prefix) {
	for _, s := range subnets {
		if mapped := ula.From(prefix).Subnet(s); mapped.IsValid() {
			out = append(out, mapped)
		}
	}
	return out
}

// ownIPv6 returns this node's IPv6 subnets.
func (w Wants) ownIPv6() []netip.Prefix {
	return ipv6Subnets(w.IPv6, append([]netip.Prefix{w.Subnet}, w.Own...)...)
}

// withIPv6 adds the IPv6 routes to goals, which are desired(w). From here on the prefix counts as
// one more network of w. Its last resort answers for peers without a path.
func withIPv6(w Wants, goals []goal) (Wants, []goal) {
	prefix := ula.From(w.IPv6)
	if !prefix.IsValid() {
		return w, goals
	}
	type claim struct {
		node   string
		subnet netip.Prefix
	}
	obeyed := make(map[claim]bool, len(goals))
	for _, g := range goals {
		obeyed[claim{g.Node, g.Destination}] = g.state != Conflict
	}
	end := w.Tunnel
	end.Source = prefix.Addr(end.Source) // package netsetup has put it on lo
	goals = append(goals, goal{Route: Route{Kind: Unreachable, Destination: w.IPv6, Metric: worstMetric}})
	for _, p := range w.Peers {
		if p.IPv6.Path == "" || p.Quarantined || !obeyed[claim{p.Node, p.Subnet}] {
			continue
		}
		g := goal{Route: Route{Kind: Via, Destination: prefix.Subnet(p.Subnet), Metric: ipv6Metric, Node: p.Node, Path: p.IPv6.Path, Why: p.IPv6.Why}}
		if g.tunnelled() {
			g.enter(end, p.IPv6.MTU)
		} else {
			g.state, g.reason = Rejected, g.Why
		}
		goals = append(goals, g)
	}
	slices.SortStableFunc(goals, func(a, b goal) int { return order(a.Route, b.Route) })
	w.Others, w.Own = append(slices.Clip(w.Others), w.IPv6), slices.Concat(w.Own, w.ownIPv6())
	return w, goals
}

// ipv6Routes lists the kernel's IPv6 routes while IPv6 is on, and until those of an earlier
// prefix are gone.
func (r *round) ipv6Routes(w Wants) ([]nlx.Route, error) {
	if !w.IPv6.IsValid() && r.noIPv6Left {
		return nil, nil
	}
	list, err := r.k.FamilyRoutes(unix.AF_INET6)
	if err != nil && w.IPv6.IsValid() {
		return nil, fmt.Errorf("IPv6: %w", err)
	}
	// A kernel without IPv6 answers with other families, or fails.
	list = slices.DeleteFunc(list, func(f nlx.Route) bool { return !f.Dst.Addr().Is6() })
	r.noIPv6Left = err == nil && !w.IPv6.IsValid() && !slices.ContainsFunc(list, lastResort)
	return list, nil
}
