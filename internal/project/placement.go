package project

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// Published is a node's record of a project in the replicated state.
type Published struct {
	ipam.Placement
	NodeName string `json:"nodeName"`
}

// joinedWithPrefix and a node's ID form an entry in the replicated list Uses that stands for an entry of JoinedWith. A
// project's name has no colon, so older members ignore the entry. Unlike a new replicated field, the entry can be
// written while the cluster has such members.
const joinedWithPrefix = "joined:"

// Encode returns the part of a node's record that the cluster replicates.
func Encode(node ipam.NodeID, p api.Placement) ipam.Placement {
	join := func(list []string) string { return strings.Join(list, ",") }
	uses := slices.Clone(p.Uses)
	for _, id := range p.JoinedWith {
		uses = append(uses, joinedWithPrefix+id)
	}
	return ipam.Placement{
		Node: node, Project: p.Project, Joined: p.Joined, Services: join(p.Services), Named: join(p.Named), Volumes: join(p.Volumes), Uses: join(uses),
	}
}

// Decode is the inverse of Encode.
func Decode(p ipam.Placement) api.Placement {
	split := func(list string) []string { return slices.Sorted(slices.Values(ipam.SplitNames(list))) }
	record := api.Placement{Project: p.Project, Recorded: true, Joined: p.Joined, Services: split(p.Services), Named: split(p.Named), Volumes: split(p.Volumes)}
	for _, entry := range split(p.Uses) {
		if id, isNode := strings.CutPrefix(entry, joinedWithPrefix); isNode {
			record.JoinedWith = append(record.JoinedWith, id)
		} else {
			record.Uses = append(record.Uses, entry)
		}
	}
	return record
}

// Changed returns the record p with the change applied.
func Changed(p api.Placement, c api.PlacementChange) api.Placement {
	if c.Replace {
		p.Services, p.Named, p.Volumes = nil, nil, nil
	}
	edit := func(list, remove, add []string) []string {
		list = slices.DeleteFunc(slices.Clone(list), func(name string) bool { return slices.Contains(remove, name) })
		return slices.Compact(slices.Sorted(slices.Values(append(list, add...))))
	}
	return api.Placement{
		Project: c.Project, Recorded: true, Joined: p.Joined || c.Joined, Uses: edit(p.Uses, nil, c.Uses),
		Services: edit(edit(p.Services, nil, c.Add), c.Remove, nil), Named: edit(p.Named, c.Remove, c.Named),
		Volumes: edit(edit(p.Volumes, c.Add, c.Volumes), c.Remove, nil), Removed: edit(p.Removed, c.Add, c.Remove),
		JoinedWith: edit(p.JoinedWith, nil, c.JoinedWith), Source: cmp.Or(c.Source, p.Source),
	}
}

// Placements describes each compose project on each node. The result is sorted by project and node.
//
// A placement combines two sources. The node's record says which services are assigned to it. The subnets and leases in
// s show which services are running, even on a node that has no record.
//
// The caller passes the local node's records in own, and the other nodes' records in published.
func Placements(s *ipam.State, published []Published, self ipam.NodeID, own []api.Placement) (list []api.Placement) {
	type key struct {
		node    ipam.NodeID
		project string
	}
	all := map[key]api.Placement{}
	// A subnet in a project's network normally means that the project is up on that node. Guests are the exception: if
	// a node runs project A, and A uses a network of project B, then the node is only a guest of B.
	guests := map[key]bool{}
	record := func(node ipam.NodeID, name string, p api.Placement) {
		p.Node = name
		all[key{node, p.Project}] = p
		for _, used := range p.Uses {
			guests[key{node, used}] = true
		}
	}
	for _, p := range published {
		if p.Node != self {
			record(p.Node, p.NodeName, Decode(p.Placement))
		}
	}
	for _, p := range own {
		record(self, "", p)
	}
	// The local node must find its ID in a project that has joined it, even if it has neither a record nor a container.
	for _, p := range published {
		k := key{self, p.Project}
		if _, isListed := all[k]; !isListed && slices.Contains(all[key{p.Node, p.Project}].JoinedWith, string(self)) {
			all[k] = api.Placement{}
		}
	}
	holders := map[key]bool{}
	for sub := range s.Subnets() {
		n, _ := s.Network(sub.Network)
		if sub.State != ipam.Held {
			continue
		}
		holders[key{sub.Node, n.Project.Name}] = n.Project.Name != ""
		for l, service := range s.Services(sub.SubnetKey) {
			names := s.LeaseNames(l)
			if names.Project == "" {
				continue
			}
			k := key{sub.Node, names.Project}
			p := all[k]
			p.Running, p.Networks = append(p.Running, service.Name), append(p.Networks, n.Name)
			if !p.Recorded && !isOneOff(service.Name, cmp.Or(names.Primary, l.Hostname)) {
				p.Services = sortedSet(append(p.Services, service.Name))
			}
			all[k] = p
			if k.project != n.Project.Name {
				guests[key{sub.Node, n.Project.Name}] = true
			}
		}
	}
	for k, holds := range holders {
		if p, known := all[k]; holds && (known || !guests[k]) {
			p.Up = true
			all[k] = p
		}
	}
	for k, p := range all {
		node, _ := s.Node(k.node)
		p.Project, p.Node, p.NodeID, p.Local = k.project, cmp.Or(node.Name, p.Node), string(k.node), k.node == self
		p.Running, p.Networks = slices.Compact(slices.Sorted(slices.Values(p.Running))), slices.Compact(slices.Sorted(slices.Values(p.Networks)))
		list = append(list, p)
	}
	slices.SortFunc(list, func(a, b api.Placement) int {
		return cmp.Or(cmp.Compare(a.Project, b.Project), cmp.Compare(a.Node, b.Node))
	})
	return list
}

// oneOffName matches the name that compose generates for a container of `compose run`.
var oneOffName = regexp.MustCompile(`-run-[0-9a-f]{12}$`)

// isOneOff reports whether a lease belongs to a container of `stellar compose run`. Such a container of the service web
// announces the service web-run. A compose file may define that name too, so the container's name must also match.
//
// A container of `compose run --name` therefore counts as a service. That error is the safe one, because another
// machine would adopt a service that is missing from the list.
func isOneOff(service, container string) bool {
	return strings.HasSuffix(service, "-run") && oneOffName.MatchString(container)
}
