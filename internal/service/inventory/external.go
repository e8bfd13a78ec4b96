package inventory

import (
	"slices"
	"strings"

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

// externalReadiness derives an external service's readiness from its state.
func (v *clusterView) externalReadiness(s api.ExternalService) api.Readiness {
	isTCP := func(port string) bool { return strings.HasSuffix(port, "/tcp") }
	hasOnlyUDP := len(s.Ports) > 0 && !slices.ContainsFunc(s.Ports, isTCP)
	switch machine := v.machines[s.Node]; {
	case s.State == api.ExternalDetached:
		return api.ReplicaNoAddress
	case s.State == api.ExternalAnswering, hasOnlyUDP:
		return api.ReplicaReady
	case s.State != api.ExternalUnknown:
		return api.ReplicaProbeFails
	case machine.Dead || machine.Unreachable:
		return api.ReplicaUnreachable
	}
	return api.ReplicaUnknown
}

// externalReplica describes an external service as the one replica of a labelled service.
func externalReplica(s api.ExternalService) api.ServiceInstance {
	return api.ServiceInstance{
		Service: s.Name, ServiceLabel: s.Name, Node: s.Node, Local: s.Local, Name: s.Name, Namespace: external.Namespace,
		Address: s.Address, Readiness: s.Readiness, Reason: s.Reason,
	}
}

// Replicas returns the replicas of all services in a list, including the external ones.
func Replicas(list api.ServiceList) []api.ServiceInstance {
	replicas := slices.Clone(list.Items)
	for _, s := range list.External {
		replicas = append(replicas, externalReplica(s))
	}
	return replicas
}
