package networks

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/internal/network/dns/zone"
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
				h, _ := zone.HolderOf(s, lease) // A released lease has no names.
				for _, c := range r.containers {
					if splits.SharesNames(identityOf(self, c), identityOfHost(h)) {
						continue
					}
					for _, name := range c.Names[candidate.Network] {
						shared[name] = shared[name] || h.IsCalled(name)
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

// identityOfHost is identityOf for a container of the replicated state.
func identityOfHost(h zone.Host) project.Identity {
	id := project.Identity{Node: h.Node, Project: h.Project}
	if len(h.Services) > 0 && (h.ServiceByLabel || h.Project == "") {
		id.ServiceLabel = h.Services[0]
	}
	return id
}
