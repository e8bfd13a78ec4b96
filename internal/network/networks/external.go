package networks

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// LeasesNamed returns the leases of all nodes that have a DNS name in a network. The name is in lower case.
func LeasesNamed(s *ipam.State, network, name string) (leases []ipam.Lease) {
	for subnet := range s.Subnets() {
		if subnet.Network != network {
			continue
		}
		for lease := range s.Leases(subnet.SubnetKey) {
			if h, _ := zone.HolderOf(s, lease); h.IsCalled(name) {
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
		if names := externalServicesIn(s, node.ID, network); len(names) > 0 {
			steps = append(steps, hint.Run(external.RemoveCommand(names...)).On("node "+node.Name).Quoted())
		}
	}
	if len(steps) == 0 {
		return ""
	}
	return "remove its external services first: " + strings.Join(steps, "; ")
}

// externalServicesIn returns the sorted names of a node's external services in a network.
func externalServicesIn(s *ipam.State, node ipam.NodeID, network string) (names []string) {
	if _, holds := s.SubnetIn(network, node); !holds {
		return nil
	}
	for name, in := range project.ExternalServicesOf(s, node) {
		if in == network {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// keptExternalNotices returns a warning for each external service of this node in a network that is being disconnected.
func keptExternalNotices(s *ipam.State, self ipam.NodeID, network string) (notices []string) {
	for _, name := range externalServicesIn(s, self, network) {
		notices = append(notices, fmt.Sprintf("the external service %s stays in the Stellar network %s, and other machines still reach it; to remove it, type `%s`",
			name, network, external.RemoveCommand(name)))
	}
	return notices
}

// hasOnlyExternalServices reports whether this node has leases in n, and all of them belong to external services.
func (m *Manager) hasOnlyExternalServices(n Network) (found bool) {
	for _, lease := range m.All() {
		if !n.Subnet.Prefix.Contains(lease.Addr) {
			continue
		}
		if !external.IsOwner(lease.Owner) {
			return false
		}
		found = true
	}
	return found
}
