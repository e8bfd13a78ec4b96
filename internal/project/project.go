// Package project decides which machines share a compose project, and where its services belong. It does no I/O. Both
// the agent and the CLI use it. Read project.go first, and then verdict.go and command.go.
//
// Its input is a list of api.Placement, each of which describes one project name on one machine. Machines may use the
// same name by coincidence; machines that use the same project name are called namesakes. A namesake is a member of
// the project in any of these cases:
//   - Its record is marked as joined, because the project is or was split.
//   - It has a subnet in one of the project's own networks. The cluster grants a second machine such a subnet only with --join.
//   - Another machine has joined it, and its containers share a network with a member of the first two kinds. A machine
//     that deploys with plain `docker compose` becomes a member in this way; see invitation.go.
//
// The rule does not depend on which machine asks, so all members agree on it.
package project

import (
	"slices"

	"stellar.io/stellar/api"
)

// Project is a compose project as one machine sees it.
type Project struct {
	// Own is this machine's placement. The caller may edit its lists of services. Methods such as Has and Verdict then
	// use the edited lists.
	Own api.Placement

	namesakes []api.Placement // all other machines that use the project's name
	members   []api.Placement // the other members; empty if this machine is not a member
	peers     []api.Placement // see Peers

	// ForCommand sets the remaining fields.
	command     Command
	stored      api.Placement   // this machine's placement before the command
	formerPeers []api.Placement // the peers before the command
}

// Local returns the local machine's placement of the named project. If the list has no such placement, only Project and
// Local are set in the result.
func Local(name string, all []api.Placement) api.Placement {
	if i := slices.IndexFunc(all, func(p api.Placement) bool { return p.Local && p.Project == name }); i >= 0 {
		return all[i]
	}
	return api.Placement{Project: name, Local: true}
}

// On returns the named project as the given node sees it.
func On(node, name string, all []api.Placement) Project {
	if i := slices.IndexFunc(all, func(p api.Placement) bool { return p.Node == node && p.Project == name }); i >= 0 {
		return Of(all[i], all)
	}
	return Of(api.Placement{Project: name, Node: node}, all)
}

// Of returns a project as one machine sees it. The first argument is that machine's placement. The second holds the
// cluster's placements, and need not be filtered: Of picks the entries that other machines have for the same project
// name.
func Of(own api.Placement, all []api.Placement) Project {
	p := Project{Own: own, namesakes: filter(all, func(other api.Placement) bool {
		isOwn := other.Local == own.Local && other.Node == own.Node
		return other.Project == own.Project && !isOwn
	})}
	machines := p.machines()
	declared, anyJoined, isInvited := filter(machines, isDeclared), slices.ContainsFunc(machines, isJoined), invitedBy(machines)
	isMember := func(m api.Placement) bool {
		isAttached := anyJoined && isInvited(m) && slices.ContainsFunc(declared, sharesNetworkWith(m))
		return isDeclared(m) || isAttached
	}
	if isMember(own) {
		p.members = filter(p.namesakes, isMember)
	}
	p.peers = filter(p.members, mayHaveServices)
	if own.Joined && len(p.members) == 0 {
		p.peers = filter(p.namesakes, func(other api.Placement) bool { return isInvited(other) && mayHaveServices(other) && !isRunning(other) })
	}
	return p
}

// AcceptingJoin returns the project as it will be after this machine accepts another machine's --join. It returns p
// unchanged if this machine has no record of the project, if that join was meant for another machine, or if a third
// machine uses the same project name.
func (p Project) AcceptingJoin() Project {
	hasOnlyJoiner := len(p.namesakes) == 1 && p.namesakes[0].Joined
	if p.Own.Recorded && hasOnlyJoiner && invitedBy(p.namesakes)(p.Own) {
		return p.afterJoin()
	}
	return p
}

// afterJoin predicts the effect of a join. It returns a copy of p whose members and peers are computed as if Own.Joined
// were true.
func (p Project) afterJoin() Project {
	marked := p.Own
	marked.Joined = true
	p.members = Of(marked, p.namesakes).members
	// The first join is meant for the machines in the project's own networks, if there are any. It leaves out the
	// namesakes that merely share an external network.
	declared := filter(p.members, isDeclared)
	if !slices.ContainsFunc(p.machines(), isJoined) && slices.ContainsFunc(declared, mayHaveServices) {
		p.members = declared
	}
	// The peers are normally the project's other members. If none of them has services, assume that the user wants to
	// join a machine that is not a member yet, but uses the same project name. Prefer machines on which the project is
	// running.
	for _, candidates := range [][]api.Placement{p.members, filter(p.namesakes, isRunning), p.namesakes} {
		p.peers = filter(candidates, mayHaveServices)
		if len(p.peers) > 0 {
			break
		}
	}
	return p
}

// Members returns the sorted names of the machines that share the project, including this machine.
func (p Project) Members() []string {
	return slices.Sorted(slices.Values(append(nodesOf(p.members), p.Own.Node)))
}

// Peers returns the project's other members that may have services. Their placements decide whether a service belongs
// on another machine.
//
// There is one special case. Suppose that this machine joins a project that is stopped on machine B. B does not become
// a member until its agent accepts the join, so this machine could duplicate B's databases in the meantime. To prevent
// that, a joined machine without other members treats every stopped project that it has joined as a peer.
func (p Project) Peers() []api.Placement { return p.peers }

// Split reports whether the project is, or was, on several machines.
func (p Project) Split() bool { return p.Own.Joined || len(p.peers) > 0 }

// MaySplit reports whether the project might span several machines. If it returns false, the result of ForCommand is
// never split either, so the caller need not read the compose files to find out.
func (p Project) MaySplit() bool { return p.Own.Joined || len(p.namesakes) > 0 }

// RecordMatters reports whether this machine's record tells other machines where services and their data are, or once
// did. Stellar deletes such a record only when the user asks for that.
func RecordMatters(record api.Placement) bool { return record.Joined && mayHaveServices(record) }

// IsActive reports whether this machine has a subnet or an address for the project.
func (p Project) IsActive() bool { return p.Own.Up || isRunning(p.Own) }

// KeepsNetworks reports whether the cluster would keep the project's unused networks if only the given placements
// remained. It mirrors the rule in package ipam.
func KeepsNetworks(name string, remaining []api.Placement) bool {
	records := filter(remaining, func(p api.Placement) bool { return p.Project == name && p.Recorded })
	return slices.ContainsFunc(records, isJoined) && slices.ContainsFunc(records, isUp)
}

func isJoined(p api.Placement) bool  { return p.Joined }
func isUp(p api.Placement) bool      { return p.Up }
func isRunning(p api.Placement) bool { return len(p.Running) > 0 }

// isDeclared reports whether the machine became a member of the project explicitly, through a user's command.
func isDeclared(p api.Placement) bool { return p.Joined || p.Up }

// mayHaveServices reports whether services may be assigned to a machine. It is true for a machine without a record,
// whose stopped services are unknown, and for a machine that only has the data of a stopped container.
func mayHaveServices(p api.Placement) bool {
	return len(p.Services) > 0 || len(p.Volumes) > 0 || !p.Recorded
}

func sharesNetworkWith(a api.Placement) func(api.Placement) bool {
	return func(b api.Placement) bool {
		return slices.ContainsFunc(a.Networks, func(network string) bool { return slices.Contains(b.Networks, network) })
	}
}

func filter(all []api.Placement, match func(api.Placement) bool) (matching []api.Placement) {
	for _, p := range all {
		if match(p) {
			matching = append(matching, p)
		}
	}
	return matching
}

func nodesOf(placements []api.Placement) (nodes []string) {
	for _, p := range placements {
		nodes = append(nodes, p.Node)
	}
	return nodes
}
