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

// Peers finds the other machines that run the same project as this machine, and returns their placements. A placement
// lists one machine's services of one project. `own` is this machine's placement, and `all` holds every placement in
// the cluster. Peers omits unrelated projects of the same name.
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
		// This machine ran --join while the project was stopped on the other machine. That machine has not marked its
		// project as joined yet, so accept every project with the same name.
		return namesakes
	case own.Joined, own.Up, isConnected, wasJoined:
		return members
	}
	return nil
}

// PeersOf returns the records of the other machines that run the named project together with this node. Sharing a
// network is one sign of such a machine. If a local container has no address yet, pass its networks, so that they count
// as used by the project.
func (f File) PeersOf(project string, all []api.Placement, networks ...string) []api.Placement {
	own := f.Project(project)
	if i := slices.IndexFunc(all, func(p api.Placement) bool { return p.Local && p.Project == project }); i >= 0 {
		own = all[i]
	}
	own.Networks = slices.Concat(own.Networks, networks)
	// If only one other machine has a project of this name, Peers assumes that a --join there meant this machine's
	// project. For a project in f.Unrelated, that --join meant a third machine's project. Clear own.Recorded to disable
	// the assumption.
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
