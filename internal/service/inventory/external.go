package inventory

import (
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/ipam"
)

// addUnreported adds the external services of each silent node to its report. They keep working without their agent,
// but only their leases are replicated, so their targets and ports are unknown.
func addUnreported(s *ipam.State, reports map[string]report) {
	for node := range s.Nodes() {
		r := reports[node.Name]
		if r.err == nil || node.Removed {
			continue
		}
		for subnet := range s.SubnetsOf(node.ID) {
			for lease := range s.Leases(subnet.SubnetKey) {
				isHeld := lease.State == ipam.Bound || lease.State == ipam.Attached
				if isHeld && external.IsOwner(lease.Owner) {
					r.external = append(r.external, api.ExternalService{
						Name: lease.Owner.ID, Network: subnet.Network, Address: lease.Addr, State: api.ExternalUnknown, Reason: r.err.Error(),
					})
				}
			}
		}
		reports[node.Name] = r
	}
}
