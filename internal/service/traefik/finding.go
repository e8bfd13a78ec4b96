package traefik

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
)

// The findings of this package describe routes that do not work as their labels say. Names from labels are shortened,
// but may hold any character.

// refusal returns the finding for a router that refuses every request, because its middleware or service is unavailable.
func refusal(problem, fix string) cause.Finding {
	return cause.Finding{Severity: cause.Error, Code: cause.MiddlewareMissing, Message: problem, Mend: fix}
}

// warning returns the finding for a route that is not served, or may lack a middleware.
func warning(problem, fix string) cause.Finding {
	return cause.Finding{Severity: cause.Warning, Code: cause.Discovery, Message: problem, Mend: fix}
}

// note returns the finding for a cause that may be harmless, or that also breaks the route under plain Docker.
func note(problem, fix string) cause.Finding {
	return cause.Finding{Severity: cause.Note, Code: cause.Discovery, Message: problem, Mend: fix}
}

func onNode(container, node string) string { return fmt.Sprintf("%.128s on node %s", container, node) }

func (c *container) String() string { return onNode(c.Name, c.NodeName) }

// referenceFindings examines the middlewares and the service of each router of a running container. A name that no
// container defines causes no finding, because the router would also fail with Docker's own socket.
func (ns *namespace) referenceFindings(routers []servedRouter) (findings []cause.Finding) {
	for _, r := range routers {
		if !ns.isActive(r) {
			continue
		}
		for _, t := range ns.targetsOf(r.owned) {
			if f, found := ns.examine(r.owned, t); found {
				findings = append(findings, f)
			}
		}
		if ns.isBarredFromService(r.group, "service", r.option("service")) && !ns.reader.HasExited {
			findings = append(findings, note(
				r.String()+" leads to an internal service of Traefik, such as the dashboard, "+
					"and this node's Traefik refuses such a router of another node",
				"to reach that service of this node's Traefik, define a router in the labels of a container on this node",
			))
		}
	}
	return findings
}

// targetsOf returns the service and the middlewares of a router, with the middlewares that these include in turn.
func (ns *namespace) targetsOf(router owned) (targets []target) {
	seen := map[string]bool{}
	add := func(name Name, from *group) {
		t := ns.resolve(name, from)
		if id := name.kind() + " " + t.id(); !seen[id] {
			seen[id] = true
			targets = append(targets, t)
		}
	}
	own := ns.groupOf(router.name, router.container.Node)
	if name, ok := referredName(router.name.protocol(), serviceKind, router.container.serviceOf(router.definition)); ok {
		add(name, own)
	}
	for _, name := range router.usedMiddlewares() {
		add(name, own)
	}
	for i := 0; i < len(targets); i++ {
		if g := targets[i].group; g != nil {
			for _, d := range g.definitions {
				for _, name := range d.usedMiddlewares() {
					add(name, g)
				}
			}
		}
	}
	return targets
}

// examine returns a finding if Traefik cannot use the target of one of a router's references.
func (ns *namespace) examine(router owned, t target) (f cause.Finding, found bool) {
	user := router.container
	subject := fmt.Sprintf("the router %.128s of %s uses the %s %.128s", router.name.Short(), user, strings.TrimSuffix(t.name.kind(), "s"), t.name.Short())
	// The fix copies the labels. Making the other container visible to Traefik would publish that container too.
	copyFrom := func(definer string) string {
		return fmt.Sprintf("copy the labels %.256s.* from %s to %s, and recreate %.128s", t.name, definer, user, user.Name)
	}
	switch outside := ns.unreachableHostOf(t.group); {
	case outside != nil:
		server := onNode(outside.ContainerName, outside.NodeName)
		problem := subject + ", whose address names " + server + ". That container is outside the network, so the router refuses every request that this node's Traefik gets"
		return note(problem, "if this node's Traefik is to serve the router, add "+server+" to the network"), true
	case ns.usesOtherHost(t.group):
		effect := "this node's Traefik asks its own host instead"
		if t.name.kind() == serviceKind {
			effect = "this node's Traefik cannot serve the router"
		}
		problem := fmt.Sprintf("%s, whose address means the host of node %s, so %s", subject, t.group.definitions[0].container.NodeName, effect)
		return note(problem, "if this node's Traefik is to reach that host, use the host's own IP address in the label"), true
	case t.leftOut != nil:
		definer := onNode(t.leftOut.ContainerName, t.leftOut.NodeName)
		problem := subject + " of " + definer + ", which the discovery socket leaves out, so the router refuses every request"
		return refusal(problem, copyFrom(definer)), true
	case t.isAmbiguous:
		problem := subject + ", which " + ns.definersOf(t.name) + " define differently, so the router refuses every request"
		fix := fmt.Sprintf("rename the intended %.128s to a unique name, and use that name in the labels of %s", t.name.Short(), user)
		return refusal(problem, fix), true
	case t.name.kind() == middlewareKind && t.isDownFor(ns.groupOf(router.name, user.Node)):
		problem := fmt.Sprintf("%s of %s, which is not running or not healthy, so the router refuses every request", subject, t.group.definitions[0].container)
		return refusal(problem, ns.fixForDownMiddleware(t)), true
	case t.group == nil || t.name.kind() != middlewareKind || !user.isEnabled:
		return cause.Finding{}, false
	}
	if slices.ContainsFunc(t.group.definitions, func(d owned) bool { return d.container.isConfigured() && d.container.isEnabled }) {
		return cause.Finding{}, false
	}
	i := slices.IndexFunc(t.group.definitions, func(d owned) bool { return d.container.isConfigured() })
	if i < 0 {
		return cause.Finding{}, false
	}
	definer := t.group.definitions[i].container.String()
	problem := subject + " of " + definer + ", which lacks traefik.enable=true and is ignored with exposedbydefault=false, " +
		"so another router may serve its requests without that middleware"
	return warning(problem, copyFrom(definer)), true
}

// fixForDownMiddleware says how to bring back a middleware whose containers are not ready.
func (ns *namespace) fixForDownMiddleware(t target) string {
	definer := t.group.definitions[0].container
	var successor *container // another machine's container with a middleware of the same name
	for _, g := range ns.groups[t.name] {
		if i := slices.IndexFunc(g.definitions, func(d owned) bool { return d.container.isConfigured() }); i >= 0 {
			successor = g.definitions[i].container
		}
	}
	switch {
	case definer.State == Removed && successor != nil:
		return fmt.Sprintf("wait up to %.0f minutes: that container was removed, and the middleware of %s then takes its place", RemovalGrace.Minutes(), successor)
	case definer.State == Removed:
		return "that container was removed: create it again, or take the middleware out of the router's labels"
	case definer.State != Stopped:
		return fmt.Sprintf("if this lasts, find out why %s is paused or fails its health check", definer)
	case successor != nil:
		return fmt.Sprintf("if the middleware has moved to %s, remove the stopped container %s, and otherwise start that container", successor, definer)
	}
	return "start the container " + definer.String()
}

// unreachableHostOf returns the container outside the network that one of a group's URLs names, or nil. g may be nil.
func (ns *namespace) unreachableHostOf(g *group) *LeftOut {
	if g == nil {
		return nil
	}
	for _, d := range g.definitions {
		for _, host := range d.requestedHosts() {
			if _, outside := ns.resolveHost(g, host); outside != nil {
				return outside
			}
		}
	}
	return nil
}

// usesOtherHost reports whether one of a group's URLs names the host of another machine. g may be nil.
func (ns *namespace) usesOtherHost(g *group) bool {
	return g != nil && slices.ContainsFunc(g.definitions, func(d owned) bool {
		return slices.ContainsFunc(d.requestedHosts(), func(host string) bool { return ns.namesOtherHost(g, host) })
	})
}

// conflictFindings reports the routers of running containers that are not served. It leaves out the containers without
// labels for Traefik, which most installations do not expose.
func (ns *namespace) conflictFindings(conflicts []conflict) (findings []cause.Finding) {
	for _, c := range conflicts {
		loser, rival := c.lost.container, c.rival.container
		if loser.State != Running || !loser.HasLabels {
			continue
		}
		same := "rule"
		if c.lost.name.protocol() == udpProtocol {
			same = "entry point"
		}
		result := "serves neither"
		if c.rival.group.has(ns.Self) {
			result = "serves only the second"
		}
		f := warning(fmt.Sprintf("the router %.128s of %s has the same %s as the router %.128s of %s, so this node's discovery socket %s",
			c.lost.name.Short(), loser, same, c.rival.name.Short(), rival, result), "")
		if ns.isHarmless(c) {
			f.Severity = cause.Note
		}
		switch rival.State {
		case Running:
			f.Mend = "give one of the routers another " + same + ", or give both containers the same label stellar.io/service if they are replicas"
		case Stopped:
			f.Mend = fmt.Sprintf("%s is stopped and keeps its route: if you no longer need that container, remove it", rival)
		case Removed:
			f.Mend = fmt.Sprintf("wait up to %.0f minutes: %s was removed, and keeps its route for that long in case it is created again", RemovalGrace.Minutes(), rival)
		case Unreachable:
			f.Mend = fmt.Sprintf("node %s is unreachable: if that machine is gone for good, type: stellar node rm %[1]s --force --dead", rival.NodeName)
		}
		findings = append(findings, f)
	}
	return findings
}

// isHarmless reports whether a conflict is between catch-all routers, such as the redirects to HTTPS of two Traefiks,
// and leaves no Traefik without such a router.
func (ns *namespace) isHarmless(c conflict) bool {
	isCatchAll := c.lost.name.protocol() == httpProtocol && len(c.lost.hosts) == 0
	return isCatchAll && (c.rival.group.has(ns.Self) || ns.reader.HasExited)
}

// ownerlessNotes reports the middlewares whose plain name refuses every request. A router in labels that uses such a
// name has a finding of its own, but Traefik's static configuration and its files are not visible here.
func (ns *namespace) ownerlessNotes() (notes []cause.Finding) {
	for _, name := range slices.Sorted(maps.Keys(ns.groups)) {
		if name.kind() != middlewareKind || ns.ownerOf(name) != nil {
			continue
		}
		notes = append(notes, note(
			fmt.Sprintf("%s define the middleware %.128s differently, so %.128[2]s@docker refuses every request on this node's discovery socket", ns.definersOf(name), name.Short()),
			"if Traefik's configuration files on this node use that name, rename the intended middleware and update those files",
		))
	}
	return notes
}

// definersOf names two containers that define a name in different groups.
func (ns *namespace) definersOf(name Name) string {
	groups := ns.groups[name]
	return groups[0].definitions[0].container.String() + " and " + groups[1].definitions[0].container.String()
}
