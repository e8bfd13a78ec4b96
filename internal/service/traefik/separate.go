package traefik

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/internal/base/cause"
)

const (
	// noClient is an address from which no connection can come.
	noClient = "255.255.255.255"
	// ruleMatchingNothing replaces the rule of a router that is not served. Deleting the router's labels instead would
	// make Traefik create a default router, which lacks the login.
	ruleMatchingNothing = "ClientIP(`" + noClient + "`)"
	// unusedEntryPoint disables a UDP router, which has no rule.
	unusedEntryPoint = "stellar-unused"
	// refusingMiddleware is the name of a middleware that refuses every request. It replaces a reference that Traefik
	// could not resolve, because Traefik would drop the router, and another router could then serve the path without a login.
	refusingMiddleware = "stellar-refuse"
	// refusingService is Traefik's own HTTP service that answers every request with status 418.
	refusingService = "noop@internal"

	tlsStorePrefix = "traefik.tls.stores."
)

// Result is the outcome of Separate.
type Result struct {
	// Labels has the labels to serve for each of Network.Containers, in the same order. A container that needs no
	// change keeps its own map. Do not modify the maps.
	Labels []map[string]string
	// HasNamesake says for each of Network.Containers whether removing the container could give one of its names or
	// routes to another machine.
	HasNamesake []bool
	// KeepAfterRemoval says for each of Network.Containers whether it has a namesake, or defines a middleware that
	// another container uses. See RemovalGrace.
	KeepAfterRemoval []bool
	Findings         []cause.Finding
	// Dependents lists what the routers need from Traefik's own configuration; see Installation.Examine.
	Dependents []*Dependents
}

// Separate returns the labels with which each machine's routers keep their own services and middlewares.
func Separate(n Network) (r Result) {
	ns := newNamespace(n)
	conflicts := ns.findConflicts()
	routers := ns.servedRouters(conflicts)
	guards := ns.guards(routers)
	inConflict := map[*group]bool{}
	for _, c := range conflicts {
		inConflict[c.lost.group], inConflict[c.rival.group] = true, true
	}
	ownsTLSStore, isDependedOn := false, ns.definersOfSharedMiddlewares()
	for _, c := range ns.containers {
		edit := labelEdit{original: c.Labels}
		hasNamesake := false
		for _, d := range c.definitions {
			g := ns.groupOf(d.name, c.Node)
			ns.write(&edit, owned{d, c}, g, conflicts)
			hasNamesake = hasNamesake || len(ns.groups[d.name]) > 1 || inConflict[g]
		}
		for _, g := range guards[c] {
			ns.declareDerivedRouter(&edit, g.router.owned, g.router.group)
			g.write(&edit)
			r.Findings = append(r.Findings, g.findings...)
		}
		// Traefik has one store for its default certificate, and deletes the store if two containers define it
		// differently. The store has no name to change, so the socket's own machine keeps it.
		for key := range c.Labels {
			switch {
			case !c.HasLabels || !strings.HasPrefix(strings.ToLower(key), tlsStorePrefix):
			case c.Node == n.Self:
				ownsTLSStore = ownsTLSStore || c.isConfigured()
			case ownsTLSStore:
				edit.remove(key)
			}
		}
		r.Labels, r.HasNamesake = append(r.Labels, edit.result()), append(r.HasNamesake, hasNamesake)
		r.KeepAfterRemoval = append(r.KeepAfterRemoval, hasNamesake || isDependedOn[c])
	}
	r.Findings = slices.Concat(r.Findings,
		ns.referenceFindings(routers), ns.conflictFindings(conflicts), ns.ownerlessNotes(), ns.defaultRuleFindings(routers))
	r.Dependents = ns.dependents(routers, guards)
	return r
}

// definersOfSharedMiddlewares returns the containers that define a middleware which a container without that definition
// uses.
func (ns *namespace) definersOfSharedMiddlewares() map[*container]bool {
	shared, definers := map[*group]bool{}, map[*container]bool{}
	for _, c := range ns.containers {
		for _, d := range c.definitions {
			for _, name := range d.usedMiddlewares() {
				g := ns.resolve(name, ns.groupOf(d.name, c.Node)).group
				if g == nil || shared[g] || g.hasContainer(c) {
					continue
				}
				shared[g] = true
				for _, definer := range g.definitions {
					definers[definer.container] = true
				}
			}
		}
	}
	return definers
}

// write edits the labels of one definition of group g.
func (ns *namespace) write(edit *labelEdit, d owned, g *group, conflicts []conflict) {
	protocol, kind, _ := d.name.parts()
	rename := func(name Name) string { return ns.servedReference(edit, name, g) }
	set := func(option, value string) {
		path := option
		if old, exists := d.options[option]; exists {
			path = old.path
			edit.remove(old.key)
		}
		edit.set(string(g.served)+"."+path, value)
	}
	isRenamed := g.served != d.name
	for option, old := range d.options {
		value := ns.translate(g, option, old.value, rename)
		if ns.isBarredFromService(g, option, value) {
			value = refusingService
		}
		if isRenamed || value != old.value {
			set(option, value)
		}
	}
	switch isDerived := len(d.options) == 0; {
	case !isRenamed:
	case kind == serviceKind && isDerived:
		// An empty port declares the service under its new name, and still lets Traefik choose the exposed port.
		set("loadbalancer.server.port", "")
	case kind == routerKind:
		ns.declareDerivedRouter(edit, d, g)
	case kind == middlewareKind && ns.ownerOf(d.name) == nil:
		// No machine keeps the plain name, but Traefik's static configuration or its files may refer to it.
		edit.defineRefusal(d.name)
	}
	if kind != routerKind {
		return
	}
	switch rule, changed := ns.servedRule(d, g, conflicts); {
	case !changed:
	case protocol == udpProtocol:
		set("entrypoints", unusedEntryPoint)
	case rule == "":
		set("rule", ruleMatchingNothing)
	default:
		set("rule", rule)
		set("priority", strconv.Itoa(d.priority())) // The default priority would change with the rule's length.
	}
}

// declareDerivedRouter writes a label for a router of group g if the router has no labels. Traefik derives a router only
// under the container's own name, and only while the container's labels define no other router, not even a guard.
func (ns *namespace) declareDerivedRouter(edit *labelEdit, d owned, g *group) {
	if len(d.options) > 0 {
		return
	}
	rename := func(name Name) string { return ns.servedReference(edit, name, g) }
	edit.set(string(g.served)+".service", ns.translate(g, "service", d.container.serviceOf(d.definition), rename))
}

// servedReference returns the short name by which the definitions of a group refer to a name on the socket.
func (ns *namespace) servedReference(edit *labelEdit, name Name, from *group) string {
	protocol, kind, short := name.parts()
	switch t := ns.resolve(name, from); {
	case kind == middlewareKind && (t.mustRefuse() || t.isDownFor(from)):
		edit.defineRefusal(newName(protocol, kind, refusingMiddleware))
		return refusingMiddleware
	case from.name.kind() == middlewareKind && t.isDownFor(from):
		// If a middleware's service is missing, as with stopped error pages, Traefik drops each router that uses the middleware.
		return refusingService
	case t.group != nil:
		return t.group.served.Short()
	case t.mustRefuse() && protocol == httpProtocol:
		return refusingService
	}
	return short
}

// labelEdit changes a copy of a container's labels. It makes the copy at the first change.
type labelEdit struct {
	original, edited map[string]string
}

func (e *labelEdit) writable() map[string]string {
	if e.edited == nil {
		e.edited = make(map[string]string, len(e.original))
		maps.Copy(e.edited, e.original)
	}
	return e.edited
}

func (e *labelEdit) set(key, value string) { e.writable()[key] = value }

func (e *labelEdit) remove(key string) { delete(e.writable(), key) }

// defineRefusal defines a middleware that refuses every request.
func (e *labelEdit) defineRefusal(middleware Name) {
	e.set(string(middleware)+".ipallowlist.sourcerange", noClient)
}

func (e *labelEdit) result() map[string]string {
	if e.edited == nil {
		return e.original
	}
	return e.edited
}
