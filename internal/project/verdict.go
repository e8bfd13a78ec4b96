package project

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/ipam"
)

// Has reports whether the service is assigned to this machine.
func (p Project) Has(service string) bool { return slices.Contains(p.Own.Services, service) }

// HomeOf returns the names of the other machines to which the service is assigned.
//
// If a machine has not recorded its services, their names are inferred from DNS names, which do not preserve case.
// HomeOf therefore ignores case.
func (p Project) HomeOf(service string) []string {
	return nodesOf(filter(p.peers, func(peer api.Placement) bool {
		return slices.ContainsFunc(peer.Services, func(name string) bool { return strings.EqualFold(name, service) })
	}))
}

// OnlyElsewhere reports whether the service is assigned to another machine, and not to this machine.
func (p Project) OnlyElsewhere(service string) bool {
	return !p.Has(service) && len(p.HomeOf(service)) > 0
}

// Service describes a service that is about to start on this machine.
type Service struct {
	Name string
	// FormerNames lists the names that this service may have had before a rename. They are found through its volumes:
	// if it mounts a volume recorded for "db", then "db" is a former name.
	//
	// Suppose that "db" runs on another machine and the user renames it to "postgres". Without FormerNames, "postgres"
	// would look like a new service, and a second, empty database could start here.
	FormerNames []string
	KeepsData   bool // see workload.KeepsData
}

// Verdict decides whether a service belongs on this machine.
func (p Project) Verdict(s Service) workload.Verdict {
	belongsElsewhere := p.OnlyElsewhere(s.Name) || slices.ContainsFunc(s.FormerNames, p.OnlyElsewhere)
	switch {
	case p.Has(s.Name):
		return workload.Placed
	case !belongsElsewhere:
		return workload.Adopted
	case !s.KeepsData:
		return workload.Replica
	}
	return workload.Stray
}

// ContainerVerdict decides whether a container belongs on this machine, regardless of which tool started it.
//
// It is more cautious than Verdict, because the result workload.Stray makes the agent remove the container from DNS
// without asking the user. If there is doubt that the service belongs to another machine, the container is allowed to
// stay.
func (p Project) ContainerVerdict(c workload.Container) workload.Verdict {
	if !p.trustsClaimsOn(c.Service) {
		p.peers = nil
	}
	if !p.Own.Recorded {
		p.Own.Services = nil // The list is only inferred from the running containers.
	}
	return p.Verdict(Service{Name: c.Service, FormerNames: p.formerNames(c), KeepsData: len(c.WritableMounts) > 0})
}

// formerNames returns the services for which the container's mounts are recorded; see Service.FormerNames.
func (p Project) formerNames(c workload.Container) (names []string) {
	storage := cmp.Or(p.Own.Source, &api.ProjectSource{}).Storage
	for _, source := range c.WritableMounts {
		names = append(names, storage[workload.StorageName(source)])
	}
	return names
}

// trustsClaimsOn reports whether to believe other machines that claim the service as their own. Believing a wrong claim
// could remove a legitimate local container from DNS.
func (p Project) trustsClaimsOn(service string) bool {
	anyJoined := p.Own.Joined || slices.ContainsFunc(p.members, isJoined)
	if !anyJoined || p.Own.Recorded {
		return anyJoined
	}
	// This machine has not recorded its services, as happens when Portainer or an early release deploys the project. It
	// may still be where the service first ran and has its data. A single other member could be a newcomer that joined
	// later.
	//
	// So believe a claim only if there are at least two other members. Count only members that joined explicitly or
	// share a network with this machine.
	related := filter(p.members, func(m api.Placement) bool { return isDeclared(m) || sharesNetworkWith(p.Own)(m) })
	isClaimed := slices.ContainsFunc(related, func(m api.Placement) bool { return slices.Contains(m.Services, service) })
	return len(related) >= 2 && isClaimed
}

// SplitServices returns the services of multi-machine projects, which it recognizes by Placement.Joined. In the result,
// m[project][service] is true if the service is assigned only to other nodes, and false if it is assigned to self.
// Service names are in lower case. The result is never nil.
func SplitServices(all iter.Seq[ipam.Placement], self ipam.NodeID) map[string]map[string]bool {
	placed := map[string]map[string]bool{}
	for p := range all {
		if !p.Joined {
			continue
		}
		if placed[p.Project] == nil {
			placed[p.Project] = map[string]bool{}
		}
		for _, service := range ipam.SplitNames(strings.ToLower(p.Services)) {
			if _, seen := placed[p.Project][service]; !seen || p.Node == self {
				placed[p.Project][service] = p.Node != self
			}
		}
	}
	return placed
}
