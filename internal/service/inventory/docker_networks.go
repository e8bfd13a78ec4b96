package inventory

import (
	"slices"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/labelspec"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/internal/service/netmode"
	"stellar.io/stellar/ipam"
)

// networksOf describes the networks of a Docker container. c is the result of fromDockerListing for l.
func (s *scan) networksOf(c Container, l dockerstate.Listed) api.ContainerNetworks {
	out := api.ContainerNetworks{
		Name: c.Name, Namespace: c.Namespace, Container: c.ID, Project: c.Project, Service: c.Service,
		Running: l.State == "running", OptedOut: labelspec.Declines(l.Labels[labels.Network], s.networks), Networks: slices.Compact(slices.Sorted(slices.Values(c.Networks))),
		NetworkMode: reportedMode(c.Mode),
	}
	for name := range l.NetworkSettings.Networks {
		inCluster := s.bridges[dockerstate.BridgeName(name)] != "" || s.connections[name] != ""
		if !isBuiltIn(name) && !inCluster {
			out.PlainNetworks = append(out.PlainNetworks, name)
		}
	}
	slices.Sort(out.PlainNetworks)
	return out
}

func isBuiltIn(network string) bool { return workload.NetworkMode(network).IsBuiltIn() }

// hasNetwork reports whether the cluster has a network with the given name.
func hasNetwork(p *service.Parts, name string) (found bool) {
	p.View(func(s *ipam.State) { _, found = s.Network(name) })
	return found
}

// visibleToPeers returns the Docker containers that other nodes may learn of:
//   - the containers in a Stellar network;
//   - the containers in a plain network whose name a Stellar network has;
//   - the other containers of their compose projects;
//   - the sidecars of all these;
//   - the containers with a network mode that are among the reported services.
func visibleToPeers(all []api.ContainerNetworks, services []api.ServiceInstance, clusterHas func(network string) bool) []api.ContainerNetworks {
	concernsCluster := func(c api.ContainerNetworks) bool {
		hasNamesake := slices.ContainsFunc(c.PlainNetworks, func(name string) bool { return clusterHas(compose.NetworkName(name)) })
		couldConnect := hasNamesake && !c.OptedOut
		return len(c.Networks) > 0 || couldConnect
	}
	projects := map[string]bool{}
	for _, c := range all {
		if c.Project != "" && concernsCluster(c) {
			projects[c.Project] = true
		}
	}
	isVisible := func(c api.ContainerNetworks) bool { return projects[c.Project] || concernsCluster(c) }
	reported := map[string]bool{}
	for _, s := range services {
		reported[s.Container] = true
	}
	view := netmode.View{Containers: all}
	return slices.DeleteFunc(slices.Clone(all), func(c api.ContainerNetworks) bool {
		main, hasMain := view.Main(c)
		joinsVisible := hasMain && isVisible(main)
		explainsService := c.NetworkMode != "" && reported[c.Container]
		return !isVisible(c) && !joinsVisible && !explainsService
	})
}
