package zone

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/ipam"
)

// Conflict describes a DNS name that unrelated containers share, or that shadows a static record.
type Conflict struct {
	Name string // fully qualified, without the trailing dot
	// Record is the name of the static record that the containers shadow, in the form that `stellar dns set` accepts.
	// If Record is empty, the conflict is between unrelated containers that share Name.
	Record     string
	Containers []string // "NAMESPACE/ID on NODE", sorted
}

// Conflicts returns the names that unrelated containers share and the names that shadow a record,
// sorted by name.
func (in Inventory) Conflicts() (out []Conflict) {
	records := map[string][]Record{}
	for _, r := range in.records {
		records[r.Name] = append(records[r.Name], r)
	}
	for full, hosts := range in.hostsByName() {
		name := strings.TrimSuffix(full, ".")
		if mixed := in.mixedUp(hosts); len(mixed) > 0 {
			out = append(out, Conflict{Name: name, Containers: in.describe(mixed)})
		}
		for _, record := range shadowed(full, hosts[0].Network) {
			if slices.ContainsFunc(records[record], func(r Record) bool { return !r.leadsTo(full, hosts) }) {
				out = append(out, Conflict{Name: name, Record: strings.TrimSuffix(record, "."+Domain), Containers: in.describe(hosts)})
			}
		}
	}
	slices.SortFunc(out, func(a, b Conflict) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Record, b.Record)) })
	return out
}

// mixedUp returns those hosts of one name that a client cannot tell apart. Each containerd namespace keeps its own names.
//
// In a connected network each machine keeps its own names, so only the containers of one machine can conflict. A node
// outside the network does not know whether Docker's containers are in a connected network, and leaves that to the
// network's nodes.
func (in Inventory) mixedUp(hosts []*Host) (mixed []*Host) {
	network := hosts[0].Network
	allOfDocker := !slices.ContainsFunc(hosts, func(h *Host) bool { return !h.IsDocker() })
	byMachine := in.local.connects(network) || allOfDocker && !in.ownNetworks[network]
	type scope struct {
		namespace string
		node      ipam.NodeID
	}
	groups := map[scope][]*Host{}
	for _, h := range hosts {
		key := scope{namespace: h.Namespace()}
		if byMachine {
			key.node = h.Node
		}
		groups[key] = append(groups[key], h)
	}
	for _, group := range groups {
		if in.inConflict(group) {
			mixed = append(mixed, group...)
		}
	}
	return mixed
}

// inConflict reports whether it is a problem that the hosts share a DNS name. Sharing is harmless in two cases:
//   - All hosts are replicas of one service.
//   - All hosts belong to compose projects, and each project uses the name for only one service. Two projects can both
//     have a "db", for example, because a container resolves the name within its own project.
func (in Inventory) inConflict(hosts []*Host) bool {
	// A host's role is its service, or its container if it has no service.
	roles, byProject := map[string]bool{}, map[string]string{}
	separated := true
	for _, h := range hosts {
		role := in.container(h)
		if len(h.Services) > 0 {
			role = h.Services[0]
		}
		other, seen := byProject[h.Project]
		conflictsInProject := seen && other != role
		separated = separated && h.Project != "" && !conflictsInProject
		roles[role], byProject[h.Project] = true, role
	}
	return len(roles) > 1 && !separated
}

// shadowed takes a container's fully qualified name, and returns the static record names that the container would hide.
//
// For example, a container named a.printer hides the records a.printer.NETWORK and a.printer. It also hides the record
// printer. That record is a fallback for when the name printer.NETWORK does not exist, and in DNS a name exists as soon
// as it has a subdomain.
func shadowed(full, network string) []string {
	name := strings.TrimSuffix(full, "."+network+"."+Domain)
	return slices.Compact([]string{full, name + "." + Domain, name[strings.LastIndexByte(name, '.')+1:] + "." + Domain})
}

// leadsTo reports whether r points to one of the hosts, either by address or as a CNAME for their fully qualified name.
// Users add such a record to make a container's name visible in other networks, so it does not count as a conflict.
func (r Record) leadsTo(full string, hosts []*Host) bool {
	return r.Target == full || r.Target+Domain == full || slices.ContainsFunc(hosts, func(h *Host) bool { return h.Addr == r.Addr })
}

func (in Inventory) container(h *Host) string { return h.Owner + " on " + in.nodes[h.Node] }

func (in Inventory) describe(hosts []*Host) []string {
	all := map[string]bool{}
	for _, h := range hosts {
		all[in.container(h)] = true
	}
	return slices.Sorted(maps.Keys(all))
}
