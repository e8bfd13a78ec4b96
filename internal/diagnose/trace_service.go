package diagnose

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/service/inventory"
)

// unavailableServices returns the compose services for which there is no network path to trace. Such a service either
// has no network endpoint or serves no clients.
func unavailableServices(ends ...traceEnd) (services []api.ServiceInstance) {
	for _, end := range ends {
		// A RejectCode means that the agent refused to attach the container to the network. Skip such a container: the
		// trace reports the refusal, which explains the failure better than the service's state does.
		if end.service == nil || end.endpoint.RejectCode != "" {
			continue
		}
		hasEndpoint := end.nodeID != ""
		if !hasEndpoint || inventory.IsUnavailable(*end.service) {
			services = append(services, *end.service)
		}
	}
	return services
}

// withTargetService extends the trace of a forwarded port with the state of the target service.
func withTargetService(t api.Trace, f api.PortForward, all []api.ServiceInstance) api.Trace {
	samePort := func(o api.PortForward) bool { return o.Node == f.Node && o.Listen() == f.Listen() }
	targets := filter(all, func(s api.ServiceInstance) bool {
		if f.Container != "" {
			return api.ParseEndpointRef(f.Container).Container == s.Container
		}
		return slices.ContainsFunc(s.ForwardedPorts, samePort)
	})
	if len(targets) == 0 {
		return t
	}
	target := slices.MinFunc(targets, inventory.CompareUsability)
	// Do not blame the service if the port has an unrelated problem, such as a firewall rule or an unreachable agent.
	serviceExplainsPort := f.Problem == nil || f.Problem.Code == cause.PortForward || f.Problem.Code == cause.PortSilent
	if inventory.IsUnavailable(target) && serviceExplainsPort {
		return trace.PortToUnavailable(t, f, target)
	}
	return trace.WithServices(t, nil, &target)
}
