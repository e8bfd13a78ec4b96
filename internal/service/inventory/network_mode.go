package inventory

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// mainKey returns the key of the container whose network namespace a sidecar shares. The ID is empty for any other container.
func (c Container) mainKey() events.Key {
	return events.Key{Namespace: c.Namespace, ID: c.Mode.Container()}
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

// sharedNamespaces describes the running containers of nerdctl that share a network namespace with the host or with each other.
func (s *scan) sharedNamespaces(ctx context.Context) (list []api.ContainerNetworks) {
	byKey := map[events.Key]Container{}
	for _, c := range s.sharing {
		byKey[c.Key] = c
		if c.Mode.Container() == "" {
			continue
		}
		if record, err := s.Containerd.Look(ctx, c.mainKey()); err == nil { // The main container may have been removed.
			byKey[record.Key] = s.fromContainerd(&record)
		}
	}
	for _, c := range byKey {
		if c.State == api.ServiceRunning {
			list = append(list, api.ContainerNetworks{
				Name: c.Name, Namespace: c.Namespace, Container: c.ID, Project: c.Project, Service: c.Service,
				Running: true, Networks: s.complete(c).Networks, NetworkMode: reportedMode(c.Mode),
			})
		}
	}
	return list
}

// markDetached sets Detached in each sidecar that `stellar check` reports.
func (s *scan) markDetached(containers []api.ContainerNetworks) {
	for _, sidecar := range s.Agent.DetachedSidecars() {
		key := events.Key{Namespace: dockerstate.PlainNamespace(sidecar.Key.Namespace), ID: sidecar.Key.ID}
		isSidecar := func(c api.ContainerNetworks) bool { return c.Namespace == key.Namespace && c.Container == key.ID }
		if i := slices.IndexFunc(containers, isSidecar); i >= 0 {
			containers[i].Detached = true
		}
	}
}

// dockerNetworkNames returns Docker's name of each connected network, and of each managed network that has containers.
func (s *scan) dockerNetworkNames(node string) (list []api.DockerNetworkName) {
	names := map[string]string{}
	maps.Copy(names, s.dockerNames)
	for name, network := range s.connections {
		names[network] = name
	}
	for network, name := range names {
		list = append(list, api.DockerNetworkName{Node: node, Network: network, Name: name})
	}
	slices.SortFunc(list, func(a, b api.DockerNetworkName) int { return cmp.Compare(a.Network, b.Network) })
	return list
}
