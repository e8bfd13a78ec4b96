package traefik

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// ruleText returns a router's rule. For an HTTP router without a rule, it returns the reader's default rule, or
// Traefik's built-in default if the reader's default rule is unknown.
func (d owned) ruleText() string {
	if !d.usesDefaultRule() {
		return d.option("rule")
	}
	return cmp.Or(d.container.defaultRule, "Host(`"+d.container.derivedName+"`)")
}

// priority returns a router's priority. Traefik's default is the length of the rule.
func (d owned) priority() int { return cmp.Or(d.explicitPriority(), len(d.ruleText())) }

// explicitPriority returns the priority in a router's labels, or 0 if the labels set none.
func (d owned) explicitPriority() int {
	priority, _ := strconv.Atoi(d.option("priority")) // Traefik ignores a container with a malformed priority.
	return priority
}

// sharesEntryPointWith reports whether two routers may listen on one entry point. A router that names no entry point
// listens on the default entry points, which the labels do not show.
func (d owned) sharesEntryPointWith(other owned) bool {
	own, others := splitList(d.option("entrypoints")), splitList(other.option("entrypoints"))
	if len(own) == 0 || len(others) == 0 {
		return true
	}
	return slices.ContainsFunc(own, func(name string) bool { return slices.Contains(others, name) })
}

// route is one alternative of a router's rule. A UDP router has no rule, and gets all packets of its entry points.
type route struct {
	owned
	alternative
	group *group
}

// conflict describes a route that the socket does not serve, because another machine has the same route.
type conflict struct{ lost, rival route }

// findConflicts returns the routes that two machines have, and that are not served. The socket's own machine keeps such
// a route. If that machine does not have the route, no machine is served: either choice could publish a private app.
func (ns *namespace) findConflicts() (conflicts []conflict) {
	byRule := ns.routesByRule()
	for _, id := range slices.Sorted(maps.Keys(byRule)) {
		routes := byRule[id]
		for _, r := range routes {
			if r.group.has(ns.Self) {
				continue
			}
			if i := slices.IndexFunc(routes, func(other route) bool { return ns.areRivals(r, other) }); i >= 0 {
				conflicts = append(conflicts, conflict{lost: r, rival: routes[i]})
			}
		}
	}
	return conflicts
}

// routesByRule returns the routes of all containers by their protocol and rule. The socket's own machine comes first.
func (ns *namespace) routesByRule() map[string][]route {
	byRule := map[string][]route{}
	for _, c := range ns.containers {
		for _, d := range c.definitions {
			router := owned{d, c}
			lacksRule := d.name.protocol() == tcpProtocol && router.ruleText() == ""
			if d.name.kind() != routerKind || lacksRule || ns.reader.ignores(c) {
				continue
			}
			for _, a := range parseRule(router.ruleText()) {
				id := d.name.protocol() + " " + a.id()
				byRule[id] = append(byRule[id], route{router, a, ns.groupOf(d.name, c.Node)})
			}
		}
	}
	return byRule
}

// areRivals reports whether route b keeps route a, which has the same rule, from being served.
func (ns *namespace) areRivals(a, b route) bool {
	if a.group == b.group || slices.ContainsFunc(a.group.nodes, b.group.has) {
		return false // One machine has both routers, as it had under plain Docker.
	}
	if !a.sharesEntryPointWith(b.owned) || ns.shareNames(a.group.identities, b.group.identities) {
		return false
	}
	if ns.Connected {
		return true
	}
	// Outside connected networks, a stopped container on another machine is usually the remainder of a moved app.
	if !b.group.has(ns.Self) && !b.container.isConfigured() {
		return false
	}
	if a.name == b.name {
		return true
	}
	// Two routers with different names can be meant to work together there: as a fallback with a lower
	// priority, or as replicas. Traefik chooses among them, unless its choice could displace a local container.
	hasOwnPriority := a.option("priority") != b.option("priority")
	return b.group.has(ns.Self) && !hasOwnPriority && !ns.haveOneService(a, b)
}

func (ns *namespace) haveOneService(a, b route) bool {
	serviceOf := func(r route) string {
		name, _ := referredName(r.name.protocol(), serviceKind, r.container.serviceOf(r.definition))
		return ns.resolve(name, r.group).id()
	}
	return serviceOf(a) == serviceOf(b)
}

// servedRule returns the rule that the socket serves for a router of group g, or "" if the router is to match nothing.
// The result is false if the conflicts do not affect the router.
//
// A machine that loses a route also gives up these requests in its other routers. Suppose that it loses its router for
// /admin, which has a login. Its router for the whole host name would otherwise serve /admin without that login while
// the rival is stopped.
func (ns *namespace) servedRule(router owned, g *group, conflicts []conflict) (rule string, changed bool) {
	if g.has(ns.Self) {
		return "", false
	}
	relevant := slices.DeleteFunc(slices.Clone(conflicts), func(c conflict) bool { return !ns.affects(c, router, g) })
	if len(relevant) == 0 {
		return "", false
	}
	var kept []string
	for _, a := range parseRule(router.ruleText()) {
		text := withoutLostRequests(route{router, a, g}, relevant)
		changed = changed || text != a.text || text == ""
		if text != "" {
			kept = append(kept, text)
		}
	}
	if !router.hasKnownRule() {
		return "", changed // The real default rule is unknown, so it cannot be narrowed.
	}
	return strings.Join(kept, " || "), changed
}

// affects reports whether a router of group g is on the losing side of a conflict.
func (ns *namespace) affects(c conflict, router owned, g *group) bool {
	if c.lost.name.protocol() != router.name.protocol() || !c.lost.sharesEntryPointWith(router) {
		return false
	}
	if g == c.lost.group {
		return true
	}
	onLosingMachine := slices.ContainsFunc(g.nodes, c.lost.group.has)
	onRivalMachine := slices.ContainsFunc(g.nodes, c.rival.group.has)
	return onLosingMachine && !onRivalMachine && !ns.shareNames(g.identities, c.rival.group.identities)
}

// withoutLostRequests returns the text of a route, narrowed so that it matches no request of a lost route. It returns ""
// if nothing remains.
func withoutLostRequests(r route, conflicts []conflict) string {
	text, excluded := r.text, map[string]bool{}
	for _, c := range conflicts {
		lost := c.lost
		isSameRoute := r.id() == lost.id()
		// A lost catch-all route, such as an error page, must not take the other apps of its machine with it.
		inSameContainer := r.group.hasContainer(lost.container)
		hadPrecedence := inSameContainer && lost.priority() > r.priority() && !r.hasOtherHostsThan(lost.alternative)
		overlaps := isSameRoute || r.sharesHostWith(lost.alternative) || hadPrecedence
		switch {
		case !overlaps || excluded[lost.id()]:
		case r.implies(lost.alternative):
			return ""
		default:
			text += " && !(" + lost.text + ")"
			excluded[lost.id()] = true
		}
	}
	return text
}
