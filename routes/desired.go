package routes

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/nlx"
)

// goal is a desired route, together with what is known of it before the
// kernel's table has been looked at.
type goal struct {
	Route
	index  int // interface of Device
	source netip.Addr
	mtu    int
	client bool
	bare   bool   // this node or the peer has no WireGuard
	down   bool   // it has no carrier
	state  State  // "": is to be placed; otherwise it cannot be,
	reason string // because of this
	// covered: the route of the whole network leads there, and the goal gets none of its own.
	covered bool
}

// placed reports whether the kernel is to have a route of its own for the goal.
func (g goal) placed() bool { return g.state == "" && !g.covered }

// leadsTo names the goal's other end for people.
func (g goal) leadsTo() string { return cmp.Or(g.Node, "the router "+g.Gateway.String()) }

// fib is the goal as the kernel has it when all is well.
func (g goal) fib() nlx.Route {
	r := nlx.Route{Dst: g.Destination, Metric: g.Metric, Protocol: Protocol, Type: unix.RTN_UNREACHABLE}
	if g.Device == blackhole {
		r.Type = unix.RTN_BLACKHOLE
	}
	if g.Kind == Via {
		r.Type, r.Via, r.Routed, r.Index = unix.RTN_UNICAST, g.Gateway, true, g.index
	}
	if g.tunnelled() {
		r.Routed, r.Scope, r.Src, r.MTU = false, unix.RT_SCOPE_LINK, g.source, uint32(g.mtu)
	}
	if g.Destination.Addr().Is6() {
		r.Scope = unix.RT_SCOPE_UNIVERSE // IPv6 routes have no other
	}
	if g.client {
		r.Scope = clientScope
	}
	return r
}

// blackhole stands for the interface of a route that swallows packets, as in ip(8).
const blackhole = "blackhole"

// clientScope tells the route to a client from those to this node's containers, which are
// package netsetup's.
const clientScope = unix.RT_SCOPE_UNIVERSE

func toClient(r nlx.Route) bool {
	return ours(r) && r.Type == unix.RTN_UNICAST && r.Dst.Addr().Is4() && r.Dst.IsSingleIP() && !r.Routed && r.Scope == clientScope
}

func (g goal) tunnelled() bool { return g.Path == Tunnel || g.Path == Relay }

// enter has the goal lead into this node's tunnel.
func (g *goal) enter(t TunnelEnd, mtu int) {
	g.Gateway = netip.Addr{}
	if t.Index == 0 {
		g.state, g.reason = NotAdjacent, g.Why+"; this node has no WireGuard device"
		return
	}
	g.Device, g.index, g.source, g.mtu = t.Device, t.Index, t.Source, t.MTU
	if mtu > 0 {
		g.mtu = min(mtu, t.MTU)
	}
}

// desired is the pure first part of the reconciler: every route of ours that
// the kernel should have, sorted. Traffic for a subnet that nobody has must not
// leave by the default route, so the whole network is unreachable at the worst
// metric, also below the one route to an infrastructure router: that one goes when
// its link is down. A peer whose claim would break this node's own is not obeyed.
func desired(w Wants) []goal {
	goals := make([]goal, 0, len(w.Peers)+1)
	goals = append(goals, goal{Route: Route{Kind: Unreachable, Destination: w.Network.Masked(), Metric: worstMetric}})
	if w.Forwards {
		goals[0].Device = blackhole // strangers are told nothing
	}
	if w.Router.IsValid() {
		goals = append(goals, goal{Route: Route{Kind: Via, Destination: w.Network.Masked(), Gateway: w.Router, Path: Router, Why: "all that has no route of its own"}})
	}
	for _, o := range w.Others {
		if contains(w.Network, o) {
			continue // the first cover it
		}
		last := goals[0]
		last.Destination = o.Masked()
		goals = append(goals, last)
		if w.Router.IsValid() && !w.mayBeBridged(o) {
			way := goals[1]
			way.Destination = o.Masked()
			goals = append(goals, way)
		}
	}
	peers := slices.SortedFunc(slices.Values(w.Peers), func(a, b Peer) int { return cmp.Compare(a.Node, b.Node) })
	taken := make(map[netip.Prefix]string, len(peers))
	for _, p := range peers {
		if p.Quarantined || !p.Subnet.IsValid() {
			continue
		}
		g := goal{Route: Route{Kind: Via, Destination: p.Subnet.Masked(), Gateway: p.Address, Node: p.Node, Path: cmp.Or(p.Path, Direct), Why: p.Why}, client: p.Client, bare: p.Bare}
		other, twice := taken[g.Destination]
		switch {
		case !w.within(g.Destination):
			g.state, g.reason = Conflict, fmt.Sprintf("lies outside the network %s", w.Network)
		case !p.Client && w.overlapping(g.Destination).IsValid():
			g.state, g.reason = Conflict, fmt.Sprintf("overlaps this node's own subnet %s", w.overlapping(g.Destination))
		case twice:
			g.state, g.reason = Conflict, fmt.Sprintf("is also the subnet of node %s", other)
		default:
			taken[g.Destination] = p.Node
			switch {
			case g.Path == NoPath:
				g.state, g.reason = NotAdjacent, g.Why
			case g.Path == Router:
				g.Gateway, g.covered = w.Router, !w.mayBeBridged(g.Destination)
			case g.tunnelled():
				g.enter(w.Tunnel, p.MTU)
			}
		}
		goals = append(goals, g)
	}
	slices.SortStableFunc(goals, func(a, b goal) int { return order(a.Route, b.Route) })
	return goals
}

// mayBeBridged reports whether p is in a network of which a bridge of Docker can be this node's part. Docker's route for
// the whole network would hide that to a router.
func (w Wants) mayBeBridged(p netip.Prefix) bool {
	return slices.ContainsFunc(w.Others, func(network netip.Prefix) bool {
		return contains(network, p) && slices.ContainsFunc(w.Own, func(own netip.Prefix) bool { return contains(network, own) && own.Bits() <= dockerstate.MaxSubnetBits })
	})
}

// overlapping returns the subnet of this node that has some of p, zero for none.
func (w Wants) overlapping(p netip.Prefix) netip.Prefix {
	for _, own := range append([]netip.Prefix{w.Subnet}, w.Own...) {
		if own.IsValid() && own.Overlaps(p) {
			return own
		}
	}
	return netip.Prefix{}
}

// nextHops returns the addresses that have to be on link for goals.
func nextHops(goals []goal) []netip.Addr {
	var out []netip.Addr
	for _, g := range goals {
		if g.Kind == Via && g.state == "" && !g.tunnelled() && g.Gateway.Is4() {
			out = append(out, g.Gateway)
		}
	}
	return out
}

// locate gives each goal its interface, or the reason why its next hop is not
// on link. answers has one for every address of nextHops.
func locate(goals []goal, answers map[netip.Addr]nlx.Lookup, name func(index int) string) {
	for i := range goals {
		g := &goals[i]
		if g.Kind != Via || g.state != "" || g.tunnelled() {
			continue
		}
		answer, asked := answers[g.Gateway]
		switch {
		case !g.Gateway.IsValid():
			g.reason = "the node has no address yet"
		case !asked:
			g.reason = fmt.Sprintf("%s is not an IPv4 address", g.Gateway)
		default:
			g.reason = offLink(g.Gateway, answer, name)
			if g.reason != "" && g.bare && g.Path == Direct {
				g.Why, g.reason = WhyNoTunnel, "there is no tunnel, because "+WhyNoTunnel+", and "+g.reason
			}
		}
		if g.reason != "" {
			g.state = NotAdjacent
			continue
		}
		g.index, g.Device, g.down = answer.Index, name(answer.Index), answer.LinkDown
	}
}

// offLink says why the next hop a is not on link by the kernel's answer; "": it is.
func offLink(a netip.Addr, l nlx.Lookup, name func(index int) string) string {
	switch {
	case l.Err != nil:
		return fmt.Sprintf("this host cannot reach %s: %v", a, l.Err)
	case l.Type == unix.RTN_LOCAL:
		return fmt.Sprintf("%s is an address of this host itself", a)
	case l.Type != unix.RTN_UNICAST || l.Index == 0:
		return fmt.Sprintf("%s is not the address of another host", a)
	case l.Via.IsValid():
		return fmt.Sprintf("%s is behind the router %s on %s; direct routes need it on the same link", a, l.Via, name(l.Index))
	case l.Routed:
		return fmt.Sprintf("%s is behind a router on %s; direct routes need it on the same link", a, name(l.Index))
	}
	return ""
}
