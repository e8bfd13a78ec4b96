package networks

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/internal/network/dockernet"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// namesakeNotices returns a notice for each network and each other machine whose containers have names that local
// containers have too. It leaves out replicas and the containers of one split project, which share their names.
func namesakeNotices(s *ipam.State, self ipam.NodeID, r connectRequest, plan connectPlan) (notices []string) {
	splits := project.SplitsOf(s.Placements()).AfterJoining(self, project.JoinedBy(plan.placements)...)
	for _, candidate := range r.candidates {
		for node := range s.Nodes() {
			subnet, holds := s.SubnetIn(candidate.Network, node.ID)
			if !holds || node.ID == self {
				continue
			}
			shared := map[string]bool{}
			for lease := range s.Leases(subnet.SubnetKey) {
				identity, names := describeLease(s, lease)
				for _, c := range r.containers {
					if splits.SharesNames(identityOf(self, c), identity) {
						continue
					}
					for _, name := range c.Names[candidate.Network] {
						shared[name] = shared[name] || slices.Contains(names, name)
					}
				}
			}
			maps.DeleteFunc(shared, func(_ string, isShared bool) bool { return !isShared })
			if len(shared) > 0 {
				notices = append(notices, fmt.Sprintf("%s has other containers with these names in the network %s: %s; "+
					"on each machine that has connected the network, these names still resolve to that machine's containers",
					node.Name, candidate.Name, strings.Join(slices.Sorted(maps.Keys(shared)), ", ")))
			}
		}
	}
	return notices
}

func identityOf(node ipam.NodeID, c dockernet.Container) project.Identity {
	return project.Identity{Node: node, Project: c.Project, Service: c.Service, ServiceLabel: c.ServiceLabel}
}

// describeLease returns the identity of a lease's container, and its DNS names in lower case. A released lease has none.
func describeLease(s *ipam.State, lease ipam.Lease) (project.Identity, []string) {
	if lease.State != ipam.Bound && lease.State != ipam.Attached {
		return project.Identity{}, nil
	}
	names, service := s.LeaseNames(lease), s.Service(lease).Name
	all := strings.Join([]string{cmp.Or(names.Primary, lease.Hostname), names.Secondary, names.Aliases, service}, ",")
	return project.ReplicatedIdentity(lease.Node, names.Project, service), ipam.SplitNames(strings.ToLower(all))
}
