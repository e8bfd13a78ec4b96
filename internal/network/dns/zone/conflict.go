package zone

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Conflict describes a name that gives a running container no address, or that shadows a record.
type Conflict struct {
	Name string // fully qualified, without the trailing dot
	// Record is the name of the record that the containers shadow, in the form that `stellar dns set` accepts. It is empty
	// for a name without an address.
	Record       string
	Problem, Fix string
	// IsExpected is true if the conflict usually does no harm, because nobody asks for the name. Compose projects, hosts
	// that were set up apart, and namespaces often use the same names.
	IsExpected bool
}

// Conflicts returns the conflicts of the whole cluster, sorted by name. Equal names are no conflict if each running
// container of their network has an owner that is nearest to it.
func (in Inventory) Conflicts() (all []Conflict) {
	z := in.zone()
	clients := in.clientsByNetwork(z)
	for _, full := range z.names.sorted() {
		if len(z.hostAddrs(full)) == 0 {
			continue
		}
		_, network := splitHostName(full)
		if m, found := z.firstConflict(full, clients[network]); found {
			m = z.explain(m, in.server)
			all = append(all, Conflict{Name: strings.TrimSuffix(full, "."), Problem: m.Problem, Fix: m.Fix, IsExpected: z.isExpected(m)})
		}
		all = append(all, z.shadowedRecords(full)...)
	}
	for _, network := range slices.Sorted(maps.Keys(clients)) {
		all = append(all, in.namespaceConflicts(z, network, clients[network])...)
	}
	slices.SortStableFunc(all, func(a, b Conflict) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// sampleClient stands for the running containers of a network that get the same answers.
type sampleClient struct {
	client
	isDocker bool
}

// clientsByNetwork returns the different clients of each network. Laptops and external services do not count.
func (in Inventory) clientsByNetwork(z *Zone) map[string][]sampleClient {
	type member struct {
		sampleClient
		network string
	}
	clients, seen := map[string][]sampleClient{}, map[member]bool{}
	for i := range in.hosts {
		h := &in.hosts[i]
		c := sampleClient{clientOf(h), h.IsDocker()}
		if !seen[member{c, h.Network}] && !z.isLaptop(h.Addr) && !z.owners().Of(h).External {
			seen[member{c, h.Network}], clients[h.Network] = true, append(clients[h.Network], c)
		}
	}
	return clients
}

// firstConflict returns a meaning of the name that is ambiguous for one of the clients. If there is none, it returns one in
// which a stopped container keeps the name from a running one.
func (z *Zone) firstConflict(full string, clients []sampleClient) (conflict Meaning, found bool) {
	claims := z.appendClaims(nil, full, &view{})
	if len(claims) < 2 {
		return conflict, false
	}
	for _, c := range z.clientsAtRisk(clients, claims) {
		m := z.meaningOf(full, &view{sender: c.client}, new(claimBuffer))
		isOfOtherEngine := func(claim Claim) bool { return !claim.isDocker }
		dockerAnswers := c.isDocker && m.scope == onMachine && !slices.ContainsFunc(m.Claims, isOfOtherEngine)
		switch {
		case m.Reason == ReasonAmbiguous && !dockerAnswers && z.recordInPlaceOf(full, m) == "":
			return m, true
		case m.Reason == ReasonStopped && !m.isInProject() && len(m.runningNamesakes()) > 0:
			conflict, found = m, true
		}
	}
	return conflict, found
}

// clientsAtRisk returns one client for each answer to a name that may be a conflict. With all clients, a name such as
// web in a proxy's network would cost the square of the number of projects.
func (z *Zone) clientsAtRisk(clients []sampleClient, claims []Claim) (atRisk []sampleClient) {
	hasClaim, runsOwn := map[string]bool{}, map[client]bool{}
	for _, claim := range claims {
		hasClaim[claim.Owner.Project] = true
		isOfUnsplitProject := claim.Owner.Project != "" && len(z.splits[claim.Owner.Project]) == 0
		if claim.Runs() && isOfUnsplitProject {
			runsOwn[client{node: claim.Node, namespace: claim.Owner.Namespace, project: claim.Owner.Project}] = true
		}
	}
	seen := map[sampleClient]bool{}
	for _, c := range clients {
		if !hasClaim[c.project] { // The client gets the same answer as one outside any project.
			c.project = ""
		}
		if !runsOwn[c.client] && !seen[c] { // Within an unsplit project, the containers of one name never collide.
			seen[c], atRisk = true, append(atRisk, c)
		}
	}
	return atRisk
}

// isExpected returns Conflict.IsExpected for a name without an address.
func (z *Zone) isExpected(m Meaning) bool {
	isSurprising := func(c Claim) bool {
		keptByMachine := m.scope > expectedOnMachine && z.hosts.get(c.Addr).Connected
		return c.Owner.Project == "" && !keptByMachine
	}
	return m.Reason != ReasonAmbiguous || !slices.ContainsFunc(m.Claims, isSurprising)
}

// namespaceConflicts returns one conflict for each namespace of a network's clients that lacks names of other namespaces.
func (in Inventory) namespaceConflicts(z *Zone, network string, clients []sampleClient) (all []Conflict) {
	namespaces := map[string]bool{}
	for _, c := range clients {
		namespaces[c.namespace] = true
	}
	for _, namespace := range slices.Sorted(maps.Keys(namespaces)) {
		missing := map[string]Meaning{}
		for _, h := range in.hosts {
			if h.Network != network || h.Namespace() == namespace || z.isLaptop(h.Addr) {
				continue
			}
			full := HostName(slices.Concat(h.Services, []string{h.Name})[0], network)
			m := z.meaningOf(full, &view{sender: client{namespace: namespace}}, new(claimBuffer))
			if m.Reason == ReasonOtherNamespace && z.recordInPlaceOf(full, m) == "" {
				missing[full] = m
			}
		}
		if len(missing) == 0 {
			continue
		}
		first := slices.Min(slices.Collect(maps.Keys(missing)))
		m := z.explain(missing[first], in.server)
		problem := fmt.Sprintf("for the containers of namespace %s, %s", namespace, m.Problem)
		if len(missing) > 1 {
			problem += fmt.Sprintf(" (`stellar dns ls` lists %d more such names)", len(missing)-1)
		}
		all = append(all, Conflict{Name: strings.TrimSuffix(first, "."), Problem: problem, Fix: m.Fix, IsExpected: true})
	}
	return all
}

// shadowedRecords returns a conflict for each record that the containers with a fully qualified name hide.
//
// For example, a container named a.printer hides the records a.printer.NETWORK and a.printer. It also hides the record
// printer. That record is a fallback for when the name printer.NETWORK does not exist, and in DNS a name exists as soon
// as it has a subdomain.
func (z *Zone) shadowedRecords(full string) (all []Conflict) {
	short, _ := splitHostName(full)
	// Users point a record to a container to make its name visible in other networks and namespaces.
	leadsElsewhere := func(r Record) bool {
		return r.Target != full && r.Target+Domain != full && !slices.Contains(z.hostAddrs(full), r.Addr)
	}
	for _, name := range slices.Compact([]string{full, short + "." + Domain, LastLabel(short) + "." + Domain}) {
		if !slices.ContainsFunc(z.records[name], leadsElsewhere) {
			continue
		}
		c := Conflict{Name: strings.TrimSuffix(full, "."), Record: strings.TrimSuffix(name, "."+Domain)}
		owners := z.listOwners(slices.DeleteFunc(z.appendClaims(nil, full, &view{}), func(c Claim) bool { return !c.Runs() }))
		c.Problem = fmt.Sprintf("the record %s of stellar dns set is shadowed by %s, a name of %s", c.Record, c.Name, owners)
		c.Fix = "stellar dns rm " + c.Record
		all = append(all, c)
	}
	return all
}
