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

// Peers finds the other machines that run a project together with this machine. A matching project name is not enough.
//
// Each api.Placement describes one project on one machine. `own` describes the local project, and the result is a
// subset of `all`.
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
	// When just two machines use this project name, a --join on the other machine must refer to the local project.
	wasJoined := own.Recorded && len(namesakes) == 1
	switch {
	case !isSplit:
		return nil
	case own.Joined && len(members) == 0:
		// The user ran --join here while the project was stopped on the other machine. Nothing identifies that machine
		// yet, so match by project name alone.
		return namesakes
	case own.Joined, own.Up, isConnected, wasJoined:
		return members
	}
	return nil
}

// PeersOf returns the records of the other machines that run the same project as this machine.
//
// The result depends on the networks that the project uses here. The argument `networks` adds networks that are not
// recorded yet, such as the networks of a container that is just starting.
func (f File) PeersOf(project string, all []api.Placement, networks ...string) []api.Placement {
	own := f.Project(project)
	if i := slices.IndexFunc(all, func(p api.Placement) bool { return p.Local && p.Project == project }); i >= 0 {
		own = all[i]
	}
	own.Networks = slices.Concat(own.Networks, networks)
	// With own.Recorded set, Peers may guess that another machine has joined this project. The guess is wrong for the
	// projects in f.Unrelated, so clear the field for them.
	own.Recorded = own.Recorded && !slices.Contains(f.Unrelated, project)
	return Peers(own, all)
}

func sharesNetwork(a, b api.Placement) bool {
	return slices.ContainsFunc(a.Networks, func(network string) bool { return slices.Contains(b.Networks, network) })
}

// NodesOf returns the names of the nodes for which the given service is recorded.
func NodesOf(placements []api.Placement, service string) (nodes []string) {
	for _, p := range placements {
		if slices.Contains(p.Services, service) {
			nodes = append(nodes, p.Node)
		}
	}
	return nodes
}
