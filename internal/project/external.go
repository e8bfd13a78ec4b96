package project

import (
	"fmt"
	"maps"
	"slices"

	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/ident"
	"stellar.io/stellar/ipam"
)

// ExternalNamespace is the Namespace in the lease owners of external services. The owner's ID is the service's name.
const ExternalNamespace = "stellar-external"

// IsExternal reports whether a lease of any node belongs to an external service.
func IsExternal(o ipam.Owner) bool {
	return o.Kind == ipam.OwnerCNI && o.Namespace == ExternalNamespace
}

// ExternalServicesOf maps the names of a node's external services to their networks. The replicated state has neither
// their targets nor their ports.
func ExternalServicesOf(s *ipam.State, node ipam.NodeID) map[string]string {
	networks := map[string]string{}
	for subnet := range s.SubnetsOf(node) {
		for lease := range s.Leases(subnet.SubnetKey) {
			if lease.State != ipam.Cooling && IsExternal(lease.Owner) {
				networks[lease.Owner.ID] = subnet.Network
			}
		}
	}
	return networks
}

// AddExternalAgain returns the command that adds a lost external service. The user must fill in ADDRESS.
func AddExternalAgain(name, network, ports string) hint.Command {
	if !ident.Hostname(name) { // The name comes from another node, and must not carry shell syntax.
		name = "NAME"
	}
	return hint.Run(fmt.Sprintf("stellar service add %s ADDRESS --network %s --port %s", name, network, ports))
}

// LostExternalWarnings returns a warning for each service in a result of ExternalServicesOf. The warnings are for the
// machine that takes the node's place.
func LostExternalWarnings(networks map[string]string) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(networks)) {
		warnings = append(warnings, fmt.Sprintf("the external service %s is gone, because only the former machine had its settings; add it again: %s",
			name, AddExternalAgain(name, networks[name], "PORTS").Quoted()))
	}
	return warnings
}
