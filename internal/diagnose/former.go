package diagnose

import (
	"context"
	"fmt"
	"slices"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/ipam"
)

// removedNode is a removed node whose quarantined subnets have leases of Docker containers.
type removedNode struct {
	ipam.Node
	networks map[string][]string // the networks of these leases, by the container's ID
}

// formerNodes returns a finding for each removed node that still has leases for Docker containers of this machine. That
// happens if a machine is reset while containers run in a managed network, and then joins again. A container gets no second
// lease, so every other fix for these containers fails until the quarantine has ended.
func (b *Backend) formerNodes(ctx context.Context, p *parts) (found []cause.Finding) {
	var removed []removedNode
	var where string
	p.View(func(s *ipam.State) { removed, where = removedNodesOf(s, b.id.ID), onServer(s, b.id.ID) })
	if len(removed) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, nowTimeout)
	defer cancel()
	local, _ := p.Directory.DockerContainers(ctx) // none after an error
	for _, node := range removed {
		var networks []string
		for _, c := range local {
			networks = append(networks, node.networks[c.ID]...)
		}
		if len(networks) == 0 {
			continue
		}
		slices.Sort(networks)
		found = append(found, cause.Finding{
			Code: cause.FormerNode, Subject: node.Name,
			Message: fmt.Sprintf("the removed node %s still has the addresses of this machine's containers, so they get no new address in these networks: %s",
				node.Name, listNames(slices.Compact(networks))),
			Mend: fmt.Sprintf("%sif the removed node was this machine, or is off for good: stellar node rm %s --force --dead", where, node.ID),
		})
	}
	return found
}

func removedNodesOf(s *ipam.State, self ipam.NodeID) (removed []removedNode) {
	for node := range s.Nodes() {
		if !node.Removed || node.ID == self {
			continue
		}
		networks := map[string][]string{}
		for subnet := range s.Subnets() {
			if subnet.Node != node.ID {
				continue
			}
			for lease := range s.Leases(subnet.SubnetKey) {
				if lease.State != ipam.Cooling && dockerstate.PlainNamespace(lease.Owner.Namespace) == dockerstate.Namespace {
					networks[lease.Owner.ID] = append(networks[lease.Owner.ID], subnet.Network)
				}
			}
		}
		if len(networks) > 0 {
			removed = append(removed, removedNode{node, networks})
		}
	}
	return removed
}
