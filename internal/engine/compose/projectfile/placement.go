package projectfile

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
)

// Start describes a container of a service that starts on this machine, by any tool.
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

// Peers returns the placements of the other machines that take part in own's project. It omits unrelated projects of the
// same name. The parameter all holds the placements of the whole cluster.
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
	case own.Joined && len(members) == 0: // The joined project is stopped, and its machine has not noticed the join yet.
		return namesakes
	case own.Joined, own.Up, isConnected, wasJoined:
		return members
	}
	return nil
}

// PeersOf is Peers for a project of this node. networks are the networks of a container that has no address yet.
func (f File) PeersOf(project string, all []api.Placement, networks ...string) []api.Placement {
	own := f.Project(project)
	if i := slices.IndexFunc(all, func(p api.Placement) bool { return p.Local && p.Project == project }); i >= 0 {
		own = all[i]
	}
	own.Networks = slices.Concat(own.Networks, networks)
	// Peers assumes that a sole namesake has joined this machine's recorded project. Clearing Recorded disables that
	// assumption for a project that is known to be unrelated, whose namesake had joined a third machine.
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
