package project

import (
	"cmp"
	"slices"

	"stellar.io/stellar/api"
)

// Command holds the information about a project that comes from the command line, the compose files and the engine.
type Command struct {
	Join        bool     // The user has passed --join.
	Networks    []string // the Stellar networks of the project's services
	OwnNetworks bool     // At least one of the project's networks is not external.
	// Connect is true for `stellar docker connect`, which reads no compose file. OwnNetworks then means that the command
	// connects one of the project's own networks.
	Connect bool
}

// ForCommand returns the project as it will be once the command c has run on this machine.
//
// The command may make this machine share the project with other machines that use the same project name. That requires
// --join; see NeedsJoin.
func ForCommand(own api.Placement, all []api.Placement, c Command) Project {
	before := Of(own, all)
	own.Networks = slices.Concat(own.Networks, c.Networks)
	p := Of(own, all)
	p.command, p.stored, p.formerPeers = c, before.Own, before.peers
	switch {
	case c.Connect && !c.OwnNetworks: // The command does not record the project.
	case c.Join:
		return p.afterJoin()
	case !isDeclared(own) && (c.OwnNetworks || !p.wasJoined()):
		p.members, p.peers = nil, nil
	}
	return p
}

// wasJoined reports whether the members that this machine finds through a shared network result from an earlier join,
// and not from the command.
func (p Project) wasJoined() bool { return len(p.formerPeers) > 0 || listsMembers(p.machines()) }

// ExternalNamesake returns another machine that runs a project with this name in one of the command's networks, and
// that network. The results are empty unless all of the project's networks are external.
func (p Project) ExternalNamesake() (node, network string) {
	if p.command.OwnNetworks || p.command.Connect {
		return "", ""
	}
	for _, other := range p.namesakes {
		if i := slices.IndexFunc(other.Networks, p.usesNetwork); i >= 0 {
			return other.Node, other.Networks[i]
		}
	}
	return "", ""
}

func (p Project) usesNetwork(name string) bool { return slices.Contains(p.Own.Networks, name) }

// NeedsJoin returns the name of a machine with which the command would share the project, although the user has not
// asked for that. The caller must then refuse the command. The result is "" if the command may run.
func (p Project) NeedsJoin() (node string) {
	c := p.command
	switch {
	case c.Join:
		return ""
	case c.OwnNetworks && !isDeclared(p.Own):
		splitOver := filter(filter(p.namesakes, isJoined), mayHaveServices)
		return cmp.Or(nodesOf(slices.Concat(filter(p.namesakes, isUp), splitOver))...)
	case c.OwnNetworks && !c.Connect, listsMembers(p.machines()):
		return ""
	}
	// If an earlier release has split the project, sharing a network with a member makes a machine a member too.
	isNew := func(peer api.Placement) bool { return !slices.Contains(nodesOf(p.formerPeers), peer.Node) }
	return cmp.Or(nodesOf(filter(Of(p.Own, p.namesakes).peers, isNew))...)
}

// MayShareNetworks reports whether this machine may take a subnet in a network of the project while other machines have
// one. It is the value of api.ProjectSpec.Join.
func (p Project) MayShareNetworks() bool {
	return p.command.Join || p.Split() || !p.command.OwnNetworks
}

// OnlyGuestsElsewhere reports whether the other machines with a subnet in the project's networks merely use them as
// external networks. This machine then needs no --join, although the cluster asks for it.
func (p Project) OnlyGuestsElsewhere() bool { return !slices.ContainsFunc(p.namesakes, isUp) }

// MarksJoin reports whether Change marks this machine's record as joined for the first time. Other machines copy the
// mark, and no command removes it. So save that change only after the steps that may fail.
func (p Project) MarksJoin() bool { return p.Split() && !p.Own.Joined }

// IsFirstJoin reports whether the command itself joins the project. It is false if the record only catches up with
// another machine's join.
func (p Project) IsFirstJoin() bool { return p.command.Join && p.MarksJoin() }

// RecordPredatesSplit reports whether this machine's saved service list dates from before the project was split across
// machines. That is the case after these steps:
//  1. This machine ran the project alone.
//  2. The user took the project down.
//  3. The user now passes --join for the first time.
//
// Such a list is out of date, because it may still include services that are now meant for other machines.
func (p Project) RecordPredatesSplit() bool {
	return p.IsFirstJoin() && p.Own.Recorded && !p.IsActive()
}

// Change returns the change of this machine's record that every command makes. The caller adds the services.
func (p Project) Change() api.PlacementChange {
	change := api.PlacementChange{Project: p.Own.Project, Joined: p.Split()}
	if change.Joined {
		change.JoinedWith = p.joinedWith()
	}
	return change
}
