package project

import "strings"

// Target is a container or an external service to which a name in a network leads.
type Target struct {
	Identity
	Connected bool   // the container is in a connected Docker network
	External  bool   // the target is an external service
	Name      string // the name of the container; it may be empty for a project's service
}

// AreNamesakes reports whether two targets that both have the given name are unrelated, so that a forwarded port must
// not pass from one to the other.
//
// Across machines, containers are namesakes only in a connected network, as in DNS. On one machine, a compose service of
// that name is a namesake of another project's container, and of a container that is called so. Other containers that
// share an alias are not. An external service is a namesake of every other target.
func (s Splits) AreNamesakes(name string, a, b Target) bool {
	onOneMachine := a.Node == b.Node
	switch {
	case a.External || b.External:
		return a.External != b.External || !onOneMachine
	case s.SharesNames(a.Identity, b.Identity):
		return false
	case onOneMachine:
		return a.isComposeService(name) && b.rivalsService(name) || b.isComposeService(name) && a.rivalsService(name)
	}
	return a.Connected || b.Connected
}

// AreInterchangeable reports whether two targets with the given name are replicas, or belong to one project. A forwarded
// port may pass from one to the other at any time.
func (s Splits) AreInterchangeable(name string, a, b Target) bool {
	// Outside connected networks, equal project and service names make replicas, even if no machine has joined.
	isSameService := a.isComposeService(b.Service) && a.Project == b.Project
	return !s.AreNamesakes(name, a, b) && (isSameService || s.SharesNames(a.Identity, b.Identity))
}

// MayReplace reports whether a port that Stellar has pinned to one target may lead to another target with the given name.
// That holds for the pinned target's replicas, and on its machine for every container that is not its namesake.
func (s Splits) MayReplace(name string, pinned, other Target) bool {
	return s.AreInterchangeable(name, pinned, other) || pinned.Node == other.Node && !s.AreNamesakes(name, pinned, other)
}

// rivalsService reports whether t is a namesake of an unrelated compose service with the given name on its machine.
func (t Target) rivalsService(name string) bool {
	return t.Project != "" || strings.EqualFold(t.Name, name)
}

func (id Identity) isComposeService(name string) bool {
	return id.Project != "" && id.Service != "" && strings.EqualFold(id.Service, name)
}
