package compose

import (
	"cmp"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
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

// Containers describes the services' containers in each of their networks, so that the agent can tell which forwarded
// ports will lead to them. isSplit says whether the project is on several machines. A one-off container is left out,
// because it does not get its service's names.
func (p *Plan) Containers(services []string, isSplit bool) (planned []api.PlannedContainer) {
	for _, name := range services {
		s := p.services[name]
		if s.Run != nil {
			continue
		}
		label := func(key string) string { return cmp.Or(s.Labels[key], s.Setting(key)) }
		for _, n := range s.Networks {
			names := p.ContainerNames(name, max(p.Replicas(name), 1))
			names = append(names, s.Config.Networks[n.Key].Aliases...)
			for _, list := range []string{s.Config.Hostname, label(labels.Hostname), label(labels.Aliases), label(labels.Aliases + "." + n.Name)} {
				names = append(names, strings.Fields(strings.ReplaceAll(list, ",", " "))...)
			}
			planned = append(planned, api.PlannedContainer{
				Network: n.Name, Project: p.Project, Service: name, ServiceLabel: label(labels.Service), Names: names, Split: isSplit,
			})
		}
	}
	return planned
}
