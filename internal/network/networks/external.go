package networks

import (
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/ipam"
)

// LeasesNamed returns the leases of all nodes that have a DNS name in a network. The name is in lower case.
func LeasesNamed(s *ipam.State, network, name string) (leases []ipam.Lease) {
	for subnet := range s.Subnets() {
		if subnet.Network != network {
			continue
		}
		for lease := range s.Leases(subnet.SubnetKey) {
			if _, names := describeLease(s, lease); slices.Contains(names, name) {
				leases = append(leases, lease)
			}
		}
	}
	return leases
}

// externalServicesHint says how to remove the external services of a network. It returns "" if the network has none.
func externalServicesHint(s *ipam.State, network string) string {
	var steps []string
	for node := range s.Nodes() {
		subnet, holds := s.SubnetIn(network, node.ID)
		if !holds {
			continue
		}
		var names []string
		for lease := range s.Leases(subnet.SubnetKey) {
			if lease.State != ipam.Cooling && external.IsOwner(lease.Owner) {
				names = append(names, lease.Owner.ID)
			}
		}
		if len(names) > 0 {
			steps = append(steps, hint.Run(external.RemoveCommand(names...)).On("node "+node.Name).Quoted())
		}
	}
	if len(steps) == 0 {
		return ""
	}
	return "remove its external services first: " + strings.Join(steps, "; ")
}
