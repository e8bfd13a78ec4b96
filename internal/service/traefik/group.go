package traefik

import (
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// owned is a definition with its container.
type owned struct {
	*definition
	container *container
}

// group holds the definitions of one name that Traefik is to treat as one. All of a machine's definitions of a name are
// in one group, because they have one meaning under plain Docker too.
type group struct {
	name        Name
	served      Name          // the name on the socket; see nameGroups
	nodes       []ipam.NodeID // The socket's own machine comes first, if it is in the group.
	identities  []project.Identity
	definitions []owned
}

func (g *group) add(d owned) {
	if !slices.Contains(g.nodes, d.container.Node) {
		g.nodes = append(g.nodes, d.container.Node)
	}
	if !slices.Contains(g.identities, d.container.Identity) {
		g.identities = append(g.identities, d.container.Identity)
	}
	g.definitions = append(g.definitions, d)
}

func (g *group) has(node ipam.NodeID) bool { return slices.Contains(g.nodes, node) }

func (g *group) hasContainer(c *container) bool {
	return slices.ContainsFunc(g.definitions, func(d owned) bool { return d.container == c })
}

// isConfigured reports whether Traefik reads the group's definition from at least one container.
func (g *group) isConfigured() bool {
	return slices.ContainsFunc(g.definitions, func(d owned) bool { return d.container.isConfigured() })
}

// namespace holds the definitions of all containers of a network, divided into groups.
type namespace struct {
	Network
	reader     Reader // the settings that all of Network.Readers share
	containers []*container
	groups     map[Name][]*group
	leftOut    map[Name][]LeftOut
	rules      map[serviceOnNode][]string // the alternatives of the rules that lead to each service
}

func newNamespace(n Network) *namespace {
	ns := &namespace{Network: n, groups: map[Name][]*group{}, leftOut: map[Name][]LeftOut{}, rules: map[serviceOnNode][]string{}}
	ns.reader = commonSettings(n.Readers)
	for _, l := range n.LeftOut {
		ns.leftOut[l.Middleware] = append(ns.leftOut[l.Middleware], l)
	}
	for _, c := range n.Containers {
		parsed := &container{Container: c, Config: Parse(c.Name, c.Labels)}
		parsed.defaultRule = ns.reader.expandDefaultRule(parsed)
		ns.containers = append(ns.containers, parsed)
		ns.indexRules(parsed)
		for _, d := range parsed.definitions {
			if ns.groups[d.name] == nil {
				ns.groups[d.name] = []*group{{name: d.name}}
			}
			ns.groups[d.name][0].add(owned{d, parsed})
		}
	}
	ns.divide()
	ns.nameGroups()
	return ns
}

// groupOf returns the group that holds a machine's definitions of a name, or nil.
func (ns *namespace) groupOf(name Name, node ipam.NodeID) *group {
	if i := slices.IndexFunc(ns.groups[name], func(g *group) bool { return g.has(node) }); i >= 0 {
		return ns.groups[name][i]
	}
	return nil
}

// ownerOf returns the group that keeps a defined name without a suffix. The socket's own machine keeps its names,
// because Traefik's static configuration may refer to them. The result is nil if only other machines define the name,
// and their definitions differ.
func (ns *namespace) ownerOf(name Name) *group {
	if local := ns.groupOf(name, ns.Self); local != nil {
		return local
	}
	if groups := ns.groups[name]; len(groups) == 1 {
		return groups[0]
	}
	return nil
}

// divide splits the groups until each holds only definitions that belong together. It takes several passes, because
// two chains with equal labels turn out to differ once the middlewares to which they refer are in different groups.
func (ns *namespace) divide() {
	var shared []Name
	for name, groups := range ns.groups {
		if len(groups[0].nodes) > 1 {
			shared = append(shared, name)
		}
	}
	slices.Sort(shared)
	for changed := true; changed; {
		changed = false
		for _, name := range shared {
			var next []*group
			for _, g := range ns.groups[name] {
				next = append(next, ns.split(g)...)
			}
			changed = changed || len(next) > len(ns.groups[name])
			ns.groups[name] = next
		}
	}
}

// split divides a group. Two machines stay together if their containers share their names, or if their definitions are
// interchangeable. They also stay together if both stay with a third machine.
func (ns *namespace) split(g *group) []*group {
	if len(g.nodes) == 1 {
		return []*group{g}
	}
	machines, meanings := make([]*group, len(g.nodes)), make([]string, len(g.nodes))
	for i := range machines {
		machines[i] = &group{name: g.name}
	}
	for _, d := range g.definitions {
		machines[slices.Index(g.nodes, d.container.Node)].add(d)
	}
	for i, m := range machines {
		meanings[i] = ns.meaning(m)
	}
	belongTogether := func(i, j int) bool {
		if ns.shareNames(machines[i].identities, machines[j].identities) {
			return true
		}
		return meanings[i] == meanings[j] && ns.mayMergeEqual(g.name, g.nodes[i], g.nodes[j])
	}
	var parts []*group
	for _, component := range connectedComponents(len(machines), belongTogether) {
		part := &group{name: g.name}
		for _, i := range component {
			for _, d := range machines[i].definitions {
				part.add(d)
			}
		}
		parts = append(parts, part)
	}
	return parts
}

// connectedComponents returns the components of a graph with the vertices 0 to count-1. Each component is sorted.
func connectedComponents(count int, adjacent func(i, j int) bool) (components [][]int) {
	visited := make([]bool, count)
	for first := range count {
		if visited[first] {
			continue
		}
		component := []int{first}
		for next := 0; next < len(component); next++ {
			for other := first + 1; other < count; other++ {
				if !visited[other] && adjacent(component[next], other) {
					visited[other] = true
					component = append(component, other)
				}
			}
		}
		slices.Sort(component)
		components = append(components, component)
	}
	return components
}

// meaning describes one machine's definitions of a name. The descriptions of two machines are equal if their settings
// are equal and their references lead to the same groups.
func (ns *namespace) meaning(machine *group) string {
	variants := map[string]bool{}
	for _, d := range machine.definitions {
		describe := func(option, value string) string {
			if referredKind(option) != "" || option == "entrypoints" {
				value = strings.Join(splitList(value), ",")
			}
			// The spelling counts too, because Traefik takes "auth" and "auth@docker" for different settings.
			return value + " " + ns.translate(machine, option, value, func(name Name) string { return ns.resolve(name, machine).id() })
		}
		text := d.settings(describe)
		if d.name.kind() == routerKind {
			text += describe("service", d.container.serviceOf(d.definition)) + "\n" + d.ruleText()
		}
		variants[text] = true
	}
	return strings.Join(slices.Sorted(maps.Keys(variants)), "\n")
}

// mayMergeEqual reports whether two machines' definitions of a name may stay one, given that they have equal settings.
//
// Equal routers and equal middlewares do the same. Equal services lead to different containers. Outside connected
// networks, users build replicas in that way, so the services stay merged unless they serve different rules.
func (ns *namespace) mayMergeEqual(name Name, a, b ipam.NodeID) bool {
	if name.kind() != serviceKind {
		return true
	}
	if ns.Connected {
		return false
	}
	rulesOfA, rulesOfB := ns.rules[serviceOnNode{name, a}], ns.rules[serviceOnNode{name, b}]
	shareRule := slices.ContainsFunc(rulesOfA, func(rule string) bool { return slices.Contains(rulesOfB, rule) })
	return shareRule || len(rulesOfA) == 0 || len(rulesOfB) == 0
}

// serviceOnNode identifies the service that one machine's labels mean by a name.
type serviceOnNode struct {
	name Name
	node ipam.NodeID
}

// indexRules adds the explicit rules of a container's routers to ns.rules.
func (ns *namespace) indexRules(c *container) {
	for _, router := range c.definitions {
		if router.name.kind() != routerKind || router.option("rule") == "" {
			continue
		}
		service, _ := referredName(router.name.protocol(), serviceKind, c.serviceOf(router))
		key := serviceOnNode{service, c.Node}
		for _, a := range parseRule(router.option("rule")) {
			ns.rules[key] = append(ns.rules[key], a.id())
		}
	}
}

// nameGroups gives each group its name on the socket. Each group but the name's owner gets the name of its first machine
// as a suffix.
func (ns *namespace) nameGroups() {
	var renamed []*group
	// Traefik ignores the case of names within one container, so a new name must differ in more than its case.
	taken := map[string]bool{}
	for name, groups := range ns.groups {
		taken[strings.ToLower(string(name))] = true
		for _, g := range groups {
			g.served = name
			if g != ns.ownerOf(name) {
				renamed = append(renamed, g)
			}
		}
	}
	slices.SortStableFunc(renamed, func(a, b *group) int { return strings.Compare(string(a.name), string(b.name)) })
	for _, g := range renamed {
		for taken[strings.ToLower(string(g.served))] {
			g.served += Name("-" + normalizeName(g.definitions[0].container.NodeName))
		}
		taken[strings.ToLower(string(g.served))] = true
	}
}
