package routes

import (
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// key is the kernel's own key of a route.
type key struct {
	destination netip.Prefix
	tos         uint8
	metric      uint32
}

func keyOf(r nlx.Route) key { return key{r.Dst, r.TOS, r.Metric} }

func ours(r nlx.Route) bool { return r.Protocol == Protocol }

// same reports whether the kernel treats both alike. Whether the link is down
// is the link's affair.
func same(a, b nlx.Route) bool {
	a.LinkDown, b.LinkDown = false, false
	return a == b
}

// table is what the kernel has, by the kernel's own key. Of several routes with
// one key the first is in use.
type table map[key][]nlx.Route

func tableOf(routes []nlx.Route) table {
	t := make(table, len(routes))
	for _, r := range routes {
		t[keyOf(r)] = append(t[keyOf(r)], r)
	}
	return t
}

// action is one change of the kernel's table.
type action struct {
	op    Op
	fib   nlx.Route
	route Route
}

// plan is the pure second part: what to add (or replace) and then what to delete
// so that have becomes what the goals ask for. It touches no route without our
// mark: where somebody else has the key, even a replace might hit theirs, so
// ours can only be deleted. complete is Wants.Complete.
func plan(w Wants, goals []goal, have table) (add, del []action) {
	keep := make(map[key]bool, len(goals))
	for _, g := range goals {
		if !g.placed() {
			continue
		}
		want := g.fib()
		k := keyOf(want)
		keep[k] = true
		a, d := settleKey(want, have[k])
		leavesPlain := w.Encrypt && g.tunnelled() && slices.ContainsFunc(have[k], func(r nlx.Route) bool { return r.Routed })
		if a != "" && (w.Complete || a == Add || leavesPlain) {
			add = append(add, action{a, want, g.Route})
		}
		for _, r := range d {
			del = append(del, action{Delete, r, routeOf(r)})
		}
	}
	for k, rs := range have {
		for _, r := range rs {
			if !keep[k] && !w.Reclaim && stray(w, r) {
				del = append(del, action{Delete, r, routeOf(r)})
			}
		}
	}
	if !w.Complete {
		del = nil
	}
	for _, list := range [][]action{add, del} {
		slices.SortStableFunc(list, func(a, b action) int { return order(a.route, b.route) })
	}
	// A last resort goes last: after a crash it still marks a removed network.
	marks := func(a action) bool { return lastResort(a.fib) }
	others := func(a action) bool { return !marks(a) }
	return add, append(slices.DeleteFunc(slices.Clone(del), marks), slices.DeleteFunc(del, others)...)
}

// lastResort reports whether r is our route for the unassigned addresses of a whole network.
func lastResort(r nlx.Route) bool {
	return ours(r) && r.Type != unix.RTN_UNICAST && r.Metric == worstMetric
}

// removedNetworks returns the networks outside the cluster's range that only the kernel still knows.
func removedNetworks(w Wants, list []nlx.Route) (out []netip.Prefix) {
	for _, r := range list {
		if lastResort(r) && !w.within(r.Dst) && !w.Network.Overlaps(r.Dst) {
			out = append(out, r.Dst)
		}
	}
	return out
}

// settleKey says what to do so that want is the only one of ours among has, the
// routes with its key, and which of ours to delete after that.
func settleKey(want nlx.Route, has []nlx.Route) (Op, []nlx.Route) {
	var others []nlx.Route // of ours
	foreign, there := false, false
	for _, r := range has {
		switch {
		case !ours(r):
			foreign = true
		case same(r, want) && !there:
			there = true
		default:
			others = append(others, r)
		}
	}
	switch {
	case there || foreign:
		return "", others
	case len(others) == 0:
		return Add, nil
	}
	return Replace, others[1:] // the first gives its place
}

// stray reports whether r, which no goal asks for, is ours to delete: our mark,
// and inside the network. What serves this node's containers is not, whether or not
// the state (still) says that their subnet is this node's.
func stray(w Wants, r nlx.Route) bool {
	if toClient(r) {
		return w.within(r.Dst)
	}
	return ours(r) && w.within(r.Dst) && !local(r) && !(w.mine(r.Dst) && !r.Routed)
}

// local reports whether r is what package netsetup makes without a bridge: the route
// to a container, or the last resort of the subnet, one better than the network's.
func local(r nlx.Route) bool {
	if r.Type == unix.RTN_UNREACHABLE {
		return r.Metric == worstMetric-1
	}
	return r.Dst.IsSingleIP() && !r.Routed
}

// routeOf is a kernel's route in our terms, without the device.
func routeOf(r nlx.Route) Route {
	kind := Via
	if r.Type != unix.RTN_UNICAST {
		kind = Unreachable
	}
	return Route{Kind: kind, Destination: r.Dst, Gateway: r.Via, Metric: r.Metric}
}

// compare tells how each goal stands, and names what is ours but not desired.
// failed are the kernel's refusals of this round.
func compare(w Wants, goals []goal, have table, failed map[key]error, name func(index int) string) []Status {
	out := make([]Status, 0, len(goals))
	parts := intruders(goals, have)
	wanted := make(map[key]bool, len(goals))
	router := routerGoal(goals)
	routed := key{destination: router.Destination}
	for _, g := range goals {
		k := key{destination: g.Destination, metric: g.Metric}
		s := Status{Route: g.Route, State: g.state, Reason: g.reason}
		switch {
		case g.placed():
			wanted[k] = true
			s.State, s.Reason = stands(g, have[k], failed[k], name)
		case g.covered && g.state == "":
			s.State, s.Reason = stands(router, have[routed], failed[routed], name)
		}
		if r, ok := parts[g.Destination]; ok && s.State == OK {
			s.State, s.Reason = Conflict, "partly overridden by "+describe(r, name)
		}
		if r, ok := firstForeign(have[k]); ok && g.state == NotAdjacent {
			s.State, s.Reason = Conflict, fmt.Sprintf("%s; the active route is %s", g.reason, describe(r, name))
		}
		out = append(out, s)
	}
	for k, rs := range have {
		for _, r := range rs {
			if !wanted[k] && stray(w, r) {
				s := Status{Route: routeOf(r), State: Stray, Reason: "has Stellar's mark but is no longer needed"}
				switch {
				case w.Reclaim:
					s.Reason = "kept until the reclaim phase ends: its node may still claim the subnet"
				case !w.Complete:
					s.Reason = "kept until this node has caught up with the cluster's state"
				}
				s.Device = name(r.Index)
				out = append(out, s)
			}
		}
	}
	slices.SortStableFunc(out, func(a, b Status) int { return order(a.Route, b.Route) })
	return out
}

// routerGoal returns the route of the whole network to the router; zero: there is none.
func routerGoal(goals []goal) goal {
	i := slices.IndexFunc(goals, func(g goal) bool { return g.Kind == Via && g.Path == Router && g.Node == "" })
	if i < 0 {
		return goal{}
	}
	return goals[i]
}

// stands says how a goal stands among the routes with its key.
func stands(g goal, has []nlx.Route, failed error, name func(index int) string) (State, string) {
	want := g.fib()
	if len(has) > 0 && same(has[0], want) {
		return OK, ""
	}
	if r, ok := firstForeign(has); ok {
		return Conflict, "conflicts with " + describe(r, name)
	}
	switch {
	case failed != nil:
		return Missing, failed.Error()
	case len(has) > 0:
		return Missing, "the kernel has " + describe(has[0], name)
	}
	return Missing, "not in the kernel's table"
}

func firstForeign(rs []nlx.Route) (nlx.Route, bool) {
	i := slices.IndexFunc(rs, func(r nlx.Route) bool { return !ours(r) })
	if i < 0 {
		return nlx.Route{}, false
	}
	return rs[i], true
}

// intruders finds, by the destination of the goal, a route of somebody else
// that takes a part of its traffic: a more specific one, or one for a TOS.
func intruders(goals []goal, have table) map[netip.Prefix]nlx.Route {
	vias := make(map[netip.Prefix]bool, len(goals))
	shortest := 32
	for _, g := range goals {
		if g.Kind == Via && (g.Node != "" || g.Path != Router) { // all else is a part of the whole network
			vias[g.Destination] = true
			shortest = min(shortest, g.Destination.Bits())
		}
	}
	out := map[netip.Prefix]nlx.Route{}
	for k, rs := range have {
		r, foreign := firstForeign(rs)
		if !foreign || len(vias) == 0 {
			continue
		}
		from := k.destination.Bits()
		if k.tos == 0 {
			from-- // the same destination is told by its key
		}
		for bits := from; bits >= shortest; bits-- {
			outer := netip.PrefixFrom(k.destination.Addr(), bits).Masked()
			if old, known := out[outer]; vias[outer] && (!known || order(routeOf(r), routeOf(old)) < 0) {
				out[outer] = r
			}
		}
	}
	return out
}
