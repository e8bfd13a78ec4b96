package project

import "strings"

// Target is a container or an external service to which a name in a network leads.
type Target struct {
	Identity
	Connected bool // the container is in a connected Docker network
	External  bool // the target is an external service
}

// AreNamesakes reports whether two targets that both have the given name are unrelated, so that a forwarded port must
// not pass from one to the other.
//
// Across machines, containers are namesakes only in a connected network, as in DNS. On one machine, only two projects'
// services of that name are namesakes, and containers that share an alias are not. An external service is a namesake of
// every other target.
func (s Splits) AreNamesakes(name string, a, b Target) bool {
	onOneMachine := a.Node == b.Node
	switch {
	case a.External || b.External:
		return a.External != b.External || !onOneMachine
	case s.SharesNames(a.Identity, b.Identity):
		return false
	case onOneMachine:
		return a.isComposeService(name) && b.isComposeService(name)
	}
	return a.Connected || b.Connected
}

// MayReplace reports whether a port that is pinned to one target may lead to another target with the given name. That
// holds for the pinned target's replicas, and on its machine for every container that is not its namesake.
func (s Splits) MayReplace(name string, pinned, other Target) bool {
	if s.AreNamesakes(name, pinned, other) {
		return false
	}
	// Outside connected networks, equal project and service names make replicas, even if no machine has joined.
	isSameService := pinned.isComposeService(other.Service) && pinned.Project == other.Project
	return pinned.Node == other.Node || isSameService || s.SharesNames(pinned.Identity, other.Identity)
}

func (id Identity) isComposeService(name string) bool {
	return id.Project != "" && id.Service != "" && strings.EqualFold(id.Service, name)
}
