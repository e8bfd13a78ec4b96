package compose

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine"
)

// Exposure predicts which of the services' containers will be visible to reverse proxies. A container is visible if it
// joins a network that has discovery enabled.
//
// `scale` holds the replica counts from --scale. `existing` lists the cluster's networks.
func (p *Plan) Exposure(services []string, scale map[string]int, existing []api.Network) engine.Exposure {
	exposure := engine.Exposure{}
	for _, service := range services {
		replicas, isScaled := scale[service]
		if !isScaled {
			replicas = p.Replicas(service)
		}
		if p.services[service].Run != nil {
			replicas = 1 // A one-off container has its service's labels, so it counts as the first replica.
		}
		networks := p.services[service].Networks
		if owner := p.services[p.Owner(service)]; owner != nil {
			networks = slices.Concat(networks, owner.Networks)
		}
		for _, n := range networks {
			if have, _ := NetworkNamed(existing, n.Name); have.Discovery {
				exposure[n.Name] = append(exposure[n.Name], p.ContainerNames(service, replicas)...)
			}
		}
	}
	return exposure
}
