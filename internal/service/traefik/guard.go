package traefik

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/internal/base/cause"
)

// guardPrefix begins the name of every guard.
const guardPrefix = "stellar-guard-"

// guard is a second router that refuses the requests of another machine's HTTP router if Traefik drops that router.
//
// Traefik drops a router that it cannot build, for example because a middleware, a plugin or a users file exists only
// in the Traefik of the router's own machine. The app's next router would then serve a path such as /admin without its
// login. Stellar cannot foresee every cause. So the guard always exists, and has a priority just below the router's.
//
// A guard leads to refusingService, because refusingMiddleware would make Traefik before 2.11 ignore the container.
type guard struct {
	router   servedRouter
	options  map[string]string // the guard's labels, by their path
	findings []cause.Finding
	isTied   bool // Another router has the guard's priority, and may win.
}

// guards returns the guards that each container needs.
func (ns *namespace) guards(routers []servedRouter) map[*container][]guard {
	all, index := map[*container][]guard{}, indexByHost(routers)
	for _, r := range routers {
		if !r.isRemote || r.name.protocol() != httpProtocol || !ns.mayBeDropped(r) {
			continue
		}
		g := newGuard(r)
		if ns.reader.lacksEntryPointsOf(r.definition) && !g.moveToDefaultEntryPoints(index) {
			continue // The router is meant for another Traefik.
		}
		if ns.reader.rejectsSyntaxOf(r) {
			g.adaptSyntax(ns.reader)
		}
		g.checkPriority(index, routers)
		if ns.reader.HasExited || !r.container.isConfigured() {
			g.findings = nil
		}
		all[r.container] = append(all[r.container], g)
	}
	return all
}

// mayBeDropped reports whether a router needs anything but a plain service of its own container.
func (ns *namespace) mayBeDropped(r servedRouter) bool {
	if r.option("middlewares") != "" || ns.reader.rejectsSyntaxOf(r) {
		return true
	}
	service := r.container.serviceOf(r.definition)
	if isInternalService(service) {
		return false
	}
	name, _ := referredName(httpProtocol, serviceKind, service)
	return !slices.ContainsFunc(r.container.definitions, func(d *definition) bool {
		return d.name == name && d.option("middlewares") == "" && d.option(transportOption) == ""
	})
}

func newGuard(r servedRouter) guard {
	g := guard{router: r, options: map[string]string{"service": refusingService, "priority": strconv.Itoa(guardPriority(r))}}
	for path, l := range r.options {
		if section, _, _ := strings.Cut(path, "."); slices.Contains([]string{"rule", "rulesyntax", "entrypoints", "tls"}, section) {
			g.options[path] = l.value
		}
	}
	if r.rule != r.ruleText() {
		g.options["rule"] = r.rule
	}
	return g
}

// guardPriority returns the highest priority that is known to be lower than a router's priority. The result is never 0,
// which Traefik would replace by the length of the rule.
func guardPriority(r servedRouter) int {
	isUnknown := r.explicitPriority() == 0 && !r.hasKnownRule()
	if isUnknown || r.priority() == 1 {
		return -1
	}
	return r.priority() - 1
}

// moveToDefaultEntryPoints handles a router whose entry points Traefik lacks. It reports whether the guard is needed.
//
// The guard is needed if a router of the same machine names no entry point and has fewer middlewares. That second
// router is served by every Traefik, and would get the requests that the first router takes on their own machine.
func (g *guard) moveToDefaultEntryPoints(index hostIndex) bool {
	r := g.router
	_, isNeeded := index.findOverlapping(r, func(other route) bool {
		isServedInstead := other.option("entrypoints") == "" && other.priority() < r.priority()
		return other.container.Node == r.container.Node && isServedInstead && other.hasFewerMiddlewaresThan(r.definition)
	})
	if isNeeded {
		delete(g.options, "entrypoints")
		g.findings = append(g.findings, warning(
			r.String()+" names only entry points that this node's Traefik lacks, so the router's requests are refused",
			fmt.Sprintf("add an entry point of this node's Traefik to the label %.256s.entrypoints", r.name),
		))
	}
	return isNeeded
}

// adaptSyntax gives the guard a rule that Traefik accepts, although the router's rule is written for another version.
func (g *guard) adaptSyntax(reader Reader) {
	r, effect := g.router, "the router's requests are refused"
	switch {
	case reader.MajorVersion == 2: // Traefik 2 knows only one syntax.
		g.options["rule"], effect = ruleForHostsOf(r.alternatives), "the router's host names may refuse every request"
	case reader.syntaxOf(r.definition) == syntaxV2:
		g.options["rulesyntax"] = syntaxV3
	default:
		g.options["rulesyntax"] = syntaxV2
	}
	g.findings = append(g.findings, warning(
		fmt.Sprintf("%s has a rule for another version of Traefik than this node's, so %s", r, effect),
		fmt.Sprintf("rewrite the label %.256s.rule in the syntax of Traefik %s", r.name, reader.syntaxOf(r.definition)),
	))
}

// checkPriority looks for another router with the guard's priority. Traefik chooses between two such routers at random.
// That matters only once Traefik drops the guarded router, so the finding is a note, and only for a router with fewer
// middlewares.
func (g *guard) checkPriority(index hostIndex, routers []servedRouter) {
	r := g.router
	ties := func(other route) bool { return other.container.isConfigured() && other.priority() == guardPriority(r) }
	_, g.isTied = index.findOverlapping(r, ties)
	other, mayLoseMiddleware := index.findOverlapping(r, func(other route) bool {
		return ties(other) && other.hasFewerMiddlewaresThan(r.definition)
	})
	if !mayLoseMiddleware {
		return
	}
	fix := "renumber the priorities of that host name's routers in steps of 10, in their present order, and create their containers again"
	if r.canRaisePriority(routers) {
		fix = fmt.Sprintf("set the label %.256s.priority=%d on %s, and create that container again", r.name, r.priority()+1, r.container)
	}
	g.findings = append(g.findings, note(
		fmt.Sprintf("%s has a priority directly above the router %.128s of %s, so if Traefik ever rejects the first router, "+
			"the second router may serve its requests; Stellar needs a free priority between the two to prevent that", r, other.name.Short(), other.container),
		fix,
	))
}

// canRaisePriority reports whether a router and its guard can both move up by one. No router that may serve the same
// host name must have one of the new priorities, or need one of them for its own guard.
func (r servedRouter) canRaisePriority(routers []servedRouter) bool {
	raised := r.priority() + 1
	if raised == 0 { // Traefik would replace that priority by the length of the rule.
		return false
	}
	return !slices.ContainsFunc(routers, func(other servedRouter) bool {
		isAdjacent := raised-1 <= other.priority() && other.priority() <= raised+1
		isOtherHTTPRouter := other.group != r.group && other.name.protocol() == httpProtocol
		return isOtherHTTPRouter && isAdjacent && r.mayShareHostWith(other)
	})
}

func (d *definition) hasFewerMiddlewaresThan(other *definition) bool {
	return len(splitList(d.option("middlewares"))) < len(splitList(other.option("middlewares")))
}

// write adds the guard's labels. The guard's name includes a checksum of its options, because Traefik would delete a
// guard that two replicas define differently.
func (g guard) write(edit *labelEdit) {
	checksum := crc32.ChecksumIEEE(fmt.Append(nil, g.options))
	name := newName(httpProtocol, routerKind, fmt.Sprintf("%s%s-%08x", guardPrefix, g.router.group.served.Short(), checksum))
	for path, value := range g.options {
		edit.set(string(name)+"."+path, value)
	}
}

// refusesEverything reports whether a router answers every request with the status of refusingService.
func (d *definition) refusesEverything() bool {
	return d.option("service") == refusingService && d.option("middlewares") == ""
}

func (d *definition) isGuard() bool {
	return strings.HasPrefix(d.name.Short(), guardPrefix) && d.refusesEverything()
}
