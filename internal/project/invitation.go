package project

import (
	"slices"

	"stellar.io/stellar/api"
)

// A join names the machines that it is meant for, in api.Placement.JoinedWith. That keeps out a machine which runs an
// unrelated project of the same name in a shared network, now or later. A project that an earlier release has split has
// no such list, and never gets one, because a member without a record may be down at that time.

// listsMembers reports whether the joins of a project have named the machines that they are meant for.
func listsMembers(machines []api.Placement) bool {
	return slices.ContainsFunc(machines, func(m api.Placement) bool { return len(m.JoinedWith) > 0 })
}

// invitedBy returns a function that reports whether the joins of the given machines extend to a machine.
func invitedBy(machines []api.Placement) func(api.Placement) bool {
	isOpen := !listsMembers(machines)
	return func(m api.Placement) bool {
		return isOpen || slices.ContainsFunc(machines, func(joiner api.Placement) bool { return slices.Contains(joiner.JoinedWith, m.NodeID) })
	}
}

// machines returns the placements of all machines that use the project's name.
func (p Project) machines() []api.Placement { return append([]api.Placement{p.Own}, p.namesakes...) }

// joinedWith returns the node IDs to add to this machine's JoinedWith.
func (p Project) joinedWith() (ids []string) {
	isFirstSplit := p.command.Join && !slices.ContainsFunc(p.machines(), isJoined)
	if !isFirstSplit && !listsMembers(p.machines()) {
		return nil
	}
	for _, m := range slices.Concat(p.members, p.peers) {
		if m.NodeID != "" { // An older agent reports no IDs.
			ids = append(ids, m.NodeID)
		}
	}
	return sortedSet(ids)
}

// Acceptance returns the change with which the agent of a member records that another machine has joined its project.
func (p Project) Acceptance() api.PlacementChange {
	return api.PlacementChange{Project: p.Own.Project, Joined: true, JoinedWith: p.joinedWith()}
}
