package project

import (
	"iter"
	"slices"
	"strings"

	"stellar.io/stellar/ipam"
)

// Identity holds the facts about a container that decide whether it is a replica of another container.
type Identity struct {
	Node             ipam.NodeID
	Project, Service string // from compose; both are empty for other containers
	ServiceLabel     string // the value of the label stellar.io/service
}

// Splits lists the compose projects that the user has split across machines. For each project it holds the sorted nodes
// whose record is marked as joined, and the nodes that they have joined. It can be encoded as JSON, and the nil value
// lists no project.
type Splits map[string][]ipam.NodeID

// noOthers is an entry of a list in Splits which says that the list is complete. It is missing if an earlier release has
// split the project; see listsMembers.
const noOthers ipam.NodeID = "no-others"

// SplitsOf returns the split projects, given the records of all nodes. The result does not depend on which containers
// are running, so a restart cannot turn a replica into a namesake.
func SplitsOf(records iter.Seq[ipam.Placement]) (splits Splits) {
	for record := range records {
		if !record.Joined {
			continue
		}
		if splits == nil {
			splits = Splits{}
		}
		splits[record.Project] = append(splits[record.Project], record.Node)
		for _, id := range Decode(record).JoinedWith {
			splits[record.Project] = append(splits[record.Project], ipam.NodeID(id), noOthers)
		}
	}
	for name, nodes := range splits {
		splits[name] = slices.Compact(slices.Sorted(slices.Values(nodes)))
	}
	return splits
}

// Includes reports whether a node's project of the given name is known to be split across machines.
func (s Splits) Includes(project string, node ipam.NodeID) bool {
	return slices.Contains(s[project], node)
}

// SharesNames reports whether a name that two containers of one network have leads to both. That holds for replicas. It
// also holds within one project, where two services with one alias must behave as on one host. Other containers with
// equal names are namesakes.
func (s Splits) SharesNames(a, b Identity) bool {
	return s.AreReplicas(a, b) || s.InOneProject(a, b)
}

// AreReplicas reports whether two containers of one network are replicas.
//
// Containers are replicas if they have the same label stellar.io/service, or if they belong to one service of one
// project.
func (s Splits) AreReplicas(a, b Identity) bool {
	if a.ServiceLabel != "" && strings.EqualFold(a.ServiceLabel, b.ServiceLabel) {
		return true
	}
	sameService := a.Service != "" && strings.EqualFold(a.Service, b.Service)
	return sameService && s.InOneProject(a, b)
}

// InOneProject reports whether two containers of one network belong to the same compose project, and not to two
// projects that have the same name by coincidence.
//
// If an earlier release has split the project, it is enough that one of the two machines has joined. The other machine
// shares a network with the first, which makes it a member too; see the package comment.
func (s Splits) InOneProject(a, b Identity) bool {
	if a.Project == "" || a.Project != b.Project {
		return false
	}
	if a.Node == b.Node {
		return true
	}
	hasA, hasB := s.Includes(a.Project, a.Node), s.Includes(a.Project, b.Node)
	if s.Includes(a.Project, noOthers) {
		return hasA && hasB
	}
	return hasA || hasB
}
