package inventory

import (
	"maps"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/internal/service/netmode"
	"stellar.io/stellar/ipam"
)

// containerNetworks describes the networks of Docker's containers, and of the others that share a network namespace.
func containerNetworks(now *directory.Snapshot, node string) (list []api.ContainerNetworks) {
	ofDocker := slices.DeleteFunc(now.All(), func(c directory.Container) bool { return !c.IsDocker() })
	for _, c := range slices.Concat(ofDocker, now.Sharing) {
		list = append(list, api.ContainerNetworks{
			Node: node, Local: true, Name: c.Name, Namespace: c.Namespace, Container: c.ID, Project: c.Project, Service: c.Service,
			Running: c.Running, OptedOut: c.OptedOut, Networks: c.Networks, PlainNetworks: c.PlainNetworks,
			NetworkMode: reportedMode(c.Mode), Detached: c.Detached,
		})
	}
	return list
}

// reportedMode returns the value of api.ContainerNetworks.NetworkMode.
func reportedMode(mode workload.NetworkMode) string {
	switch {
	case mode.IsDefaultBridge():
		return string(workload.ModeBridge)
	case mode.IsBuiltIn(), mode.Container() != "":
		return string(mode)
	}
	return ""
}

// dockerNetworkNames returns Docker's name of each connected network, and of each managed network that has containers.
func dockerNetworkNames(now *directory.Snapshot, node string) (list []api.DockerNetworkName) {
	names := now.DockerNetworks()
	for _, network := range slices.Sorted(maps.Keys(names)) {
		list = append(list, api.DockerNetworkName{Node: node, Network: network, Name: names[network]})
	}
	return list
}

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
