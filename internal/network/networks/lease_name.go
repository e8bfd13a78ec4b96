package networks

import (
	"slices"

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
