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

// HomeOf returns the names of the other machines to which the service is assigned. It ignores case, because the
// services of a machine without a record are inferred from DNS names.
func (p Project) HomeOf(service string) []string {
	return nodesOf(filter(p.peers, func(peer api.Placement) bool {
		return slices.ContainsFunc(peer.Services, func(name string) bool { return strings.EqualFold(name, service) })
	}))
}

// OnlyElsewhere reports whether the service is assigned to another machine, and not to this machine.
func (p Project) OnlyElsewhere(service string) bool {
	return !p.Has(service) && len(p.HomeOf(service)) > 0
}

// Inherits reports whether this machine may claim a service that already has a local container. It applies when the
// machine has no record of the project yet.
func (p Project) Inherits(service string) bool {
	// If another machine has claimed the service, the container may be left over from plain Docker. In that case,
	// require that the local project already uses Stellar's networks.
	return len(p.HomeOf(service)) == 0 || p.Own.Up || slices.Contains(p.Own.Running, service)
}

// Service describes a service that is about to start on this machine.
type Service struct {
	Name string
	// FormerNames lists the services whose data this service mounts. It is used to detect renamed services. For
	// example, suppose that "db" runs on another machine and the user renames it to "postgres". Without FormerNames,
	// "postgres" would look like a new service, and a second, empty database could start here.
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
// A container on the wrong machine loses its DNS names, and the user is not asked first. To be safe, ContainerVerdict
// therefore ignores a service's assignment to another machine unless that assignment is certain.
func (p Project) ContainerVerdict(c workload.Container) workload.Verdict {
	if !p.trustsClaimsOn(c.Service) {
		p.peers = nil
	}
	if !p.Own.Recorded {
		p.Own.Services = nil // The list is only inferred from the running containers.
	}
	s := Service{Name: c.Service, KeepsData: len(c.WritableMounts) > 0}
	storage := cmp.Or(p.Own.Source, &api.ProjectSource{}).Storage
	for _, source := range c.WritableMounts {
		s.FormerNames = append(s.FormerNames, storage[workload.StorageName(source)])
	}
	return p.Verdict(s)
}

// trustsClaimsOn reports whether a service's assignment to other machines is certain enough to remove a local container
// from DNS.
func (p Project) trustsClaimsOn(service string) bool {
	anyJoined := p.Own.Joined || slices.ContainsFunc(p.members, isJoined)
	if !anyJoined || p.Own.Recorded {
		return anyJoined
	}
	// Portainer and early releases deploy without a record, so this machine may hold the original data. If there is
	// only one other member, that member may have joined this machine. Therefore require at least two other members
	// that joined explicitly or share a network with this machine.
	related := filter(p.members, func(m api.Placement) bool { return isDeclared(m) || sharesNetworkWith(p.Own)(m) })
	isClaimed := slices.ContainsFunc(related, func(m api.Placement) bool { return slices.Contains(m.Services, service) })
	return len(related) >= 2 && isClaimed
}

// SplitServices returns the services of all projects that are marked as joined. The outer key is the project, and the
// inner key is the service name in lower case. The value is true if the service is assigned only to nodes other than
// self. The result is never nil.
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
