package projectfile

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
)

// Start describes a service's container that is starting on this machine, regardless of which tool started it.
type Start struct {
	RecordedHere      bool
	RecordedElsewhere bool
	Writable          bool // The container has a writable mount.
}

// Classify decides whether a starting container belongs on this machine. The agent and `stellar compose` both use it.
func Classify(s Start) workload.Verdict {
	switch {
	case s.RecordedHere:
		return workload.Placed
	case !s.RecordedElsewhere:
		return workload.Adopted
	case !s.Writable:
		return workload.Replica
	default:
		return workload.Stray
	}
}

// Peers returns the placements of the other machines that run the same project as own, this machine's placement. It
// omits unrelated projects of the same name. The parameter all holds the placements of the whole cluster.
func Peers(own api.Placement, all []api.Placement) []api.Placement {
	var namesakes, members []api.Placement
	isSplit, isConnected := own.Joined, false
	for _, p := range all {
		if p.Local || p.Project != own.Project {
			continue
		}
		namesakes = append(namesakes, p)
		if p.Joined || p.Up || sharesNetwork(own, p) {
			members = append(members, p)
		}
		isSplit = isSplit || p.Joined
		isConnected = isConnected || sharesNetwork(own, p)
	}
	// If only one other machine has a project of this name, a --join there can only have meant this machine's project.
	wasJoined := own.Recorded && len(namesakes) == 1
	switch {
	case !isSplit:
		return nil
	case own.Joined && len(members) == 0:
		// This machine joined a stopped project, and the other machine has not noticed the join yet.
		return namesakes
	case own.Joined, own.Up, isConnected, wasJoined:
		return members
	}
	return nil
}

// PeersOf looks up this node's placement of a project, and returns its Peers. The optional networks are treated as in
// use by the project; pass them for a container that has no address yet.
func (f File) PeersOf(project string, all []api.Placement, networks ...string) []api.Placement {
	own := f.Project(project)
	if i := slices.IndexFunc(all, func(p api.Placement) bool { return p.Local && p.Project == project }); i >= 0 {
		own = all[i]
	}
	own.Networks = slices.Concat(own.Networks, networks)
	// If exactly one other machine has joined a project of this name, Peers assumes that it joined this machine's
	// project. That is wrong for a project in f.Unrelated, where the join was with a third machine. Clearing Recorded
	// disables the assumption.
	own.Recorded = own.Recorded && !slices.Contains(f.Unrelated, project)
	return Peers(own, all)
}

func sharesNetwork(a, b api.Placement) bool {
	return slices.ContainsFunc(a.Networks, func(network string) bool { return slices.Contains(b.Networks, network) })
}

// NodesOf returns the names of the nodes whose placements have a service.
func NodesOf(placements []api.Placement, service string) (nodes []string) {
	for _, p := range placements {
		if slices.Contains(p.Services, service) {
			nodes = append(nodes, p.Node)
		}
	}
	return nodes
}
