package routes

import (
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/linux/nlx"
)

// ipv6Metric is the metric that the kernel assigns to an IPv6 route that is added with metric 0.
const ipv6Metric = 1024

// IPv6Path describes how IPv6 packets reach a peer. They always use the tunnel, as with encrypt=always, so uplinks and
// routers need no IPv6 configuration.
type IPv6Path struct {
	Path Path   // Tunnel, Relay or NoPath; empty if IPv6 is disabled or the peer is a client
	Why  string // the reason for choosing this path
	MTU  int    // 0 means the MTU of the tunnel device
}

// ipv6Between chooses the IPv6 path between two nodes.
func (policy Policy) ipv6Between(a, b Side) IPv6Path {
	if !policy.IPv6.IsValid() {
		return IPv6Path{}
	}
	policy.Encrypt = true
	path, why := Between(a, b, policy)
	switch {
	case a.NoIPv6 || b.NoIPv6:
		path, why = NoPath, "the node's host has IPv6 disabled, or cannot set it up"
	case !a.Tunnels || !b.Tunnels:
		why = whyNoIPv6Tunnel
	case path == Relay && policy.RelayNoIPv6:
		path, why = NoPath, "the relay's host has IPv6 disabled, or cannot set it up"
	case path == Tunnel:
		why = "IPv6 always takes the tunnel"
	}
	return IPv6Path{Path: path, Why: why}
}

// ipv6Subnets maps IPv4 subnets to their IPv6 prefixes. It returns nil if IPv6 is disabled.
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

// withIPv6 extends the wanted IPv4 routes in goals with their IPv6 counterparts. goals must be the result of
// desired(w).
//
// It adds a route to each peer's IPv6 subnet. It also adds an "unreachable" route for the cluster's whole prefix
// w.IPv6, so that packets are rejected if a peer has no path. The returned Wants lists w.IPv6 as an additional network.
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
	end.Source = prefix.Addr(end.Source) // Package netsetup has assigned this address to the loopback interface.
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

// ipv6Routes lists the kernel's IPv6 routes. It skips the query once IPv6 is disabled and all of Stellar's IPv6 routes
// have been removed.
func (r *round) ipv6Routes(w Wants) ([]nlx.Route, error) {
	if !w.IPv6.IsValid() && r.noIPv6Left {
		return nil, nil
	}
	list, err := r.k.FamilyRoutes(unix.AF_INET6)
	if err != nil && w.IPv6.IsValid() {
		return nil, fmt.Errorf("IPv6: %w", err)
	}
	// A kernel without IPv6 either fails the query or returns routes of other address families.
	list = slices.DeleteFunc(list, func(f nlx.Route) bool { return !f.Dst.Addr().Is6() })
	r.noIPv6Left = err == nil && !w.IPv6.IsValid() && !slices.ContainsFunc(list, lastResort)
	return list, nil
}
