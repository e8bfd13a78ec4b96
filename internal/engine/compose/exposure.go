package compose

import (
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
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
		for _, n := range p.reachableNetworks(service) {
			if have, _ := NetworkNamed(existing, n.Name); have.Discovery {
				exposure[n.Name] = append(exposure[n.Name], p.ContainerNames(service, replicas)...)
			}
		}
	}
	return exposure
}

// reachableNetworks returns the networks of a service, including those of the service whose namespace it shares.
func (p *Plan) reachableNetworks(service string) []*Network {
	networks := p.services[service].Networks
	if owner := p.services[p.Owner(service)]; owner != nil {
		networks = slices.Concat(networks, owner.Networks)
	}
	return networks
}

// stillDiscovered returns the entries of api.ProjectSource.Discovered that the compose file still has. The user's consent
// ends when a service leaves the network or the file.
func (c *Cluster) stillDiscovered() []string {
	return filter(c.Source().Discovered, func(entry string) bool {
		network, service, _ := strings.Cut(entry, "/")
		if !c.Plan.Has(service) {
			return len(c.Line.Services()) > 0 // Docker loads only the services that the command names.
		}
		return slices.ContainsFunc(c.Plan.reachableNetworks(service), func(n *Network) bool { return n.Name == network })
	})
}

// NewExposure is like Plan.Exposure, but omits the services that a network has shown to proxies before. So a repeated
// deployment asks no question. Call it after Select; Record then saves the other services as shown.
func (c *Cluster) NewExposure(services []string, scale map[string]int, existing []api.Network) engine.Exposure {
	discovered := filter(c.Source().Discovered, func(entry string) bool {
		name, _, _ := strings.Cut(entry, "/")
		network, _ := NetworkNamed(existing, name)
		return network.Discovery
	})
	exposure := engine.Exposure{}
	for _, service := range services {
		for network, containers := range c.Plan.Exposure([]string{service}, scale, existing) {
			if entry := network + "/" + service; len(containers) > 0 && !slices.Contains(discovered, entry) {
				exposure[network] = append(exposure[network], containers...)
				discovered = union(discovered, []string{entry})
			}
		}
	}
	if c.change.Source != nil {
		c.change.Source.Discovered = discovered
	}
	return exposure
}

// RecordDiscovered saves the services that proxies see now, for NewExposure. `down` calls it before it removes containers,
// because a network may have got its discovery after the last `up`.
func (c *Cluster) RecordDiscovered(ctx context.Context, cl *client.Client) {
	if c.Local.own.Source == nil || c.Line.Switch("dry-run") {
		return
	}
	source := c.Source()
	for network := range c.Plan.Exposure(c.Plan.Services(nil, false), nil, c.networks(ctx, cl)) {
		for _, container := range engine.ListedContainers(ctx, cl, network) {
			if service := c.Plan.ServiceOf(container); service != "" {
				source.Discovered = union(source.Discovered, []string{network + "/" + service})
			}
		}
	}
	if !slices.Equal(source.Discovered, c.Source().Discovered) {
		c.Local.own.Source = &source
		_ = c.save(ctx, cl, api.PlacementChange{Project: c.Plan.Project, Source: &source}) // After an error, the next `up` asks.
	}
}
