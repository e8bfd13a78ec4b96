package wire

import (
	"stellar.io/stellar/api"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// FromServiceList converts a service list to its protobuf message.
func FromServiceList(l api.ServiceList) *stellarv1.ServicesListResponse {
	return &stellarv1.ServicesListResponse{
		Items: Each(l.Items, fromServiceInstance), Silent: Each(l.Silent, FromSilent), External: Each(l.External, FromExternalService),
		DockerContainers: Each(l.DockerContainers, fromContainerNetworks), DockerNetworks: Each(l.DockerNetworks, fromDockerNetworkName),
	}
}

// ToServiceList converts a protobuf message to a service list.
func ToServiceList(m *stellarv1.ServicesListResponse) api.ServiceList {
	return api.ServiceList{
		Items: Each(m.GetItems(), toServiceInstance), Silent: Each(m.GetSilent(), ToSilent), External: Each(m.GetExternal(), ToExternalService),
		DockerContainers: Each(m.GetDockerContainers(), toContainerNetworks), DockerNetworks: Each(m.GetDockerNetworks(), toDockerNetworkName),
	}
}

func fromServiceInstance(s api.ServiceInstance) *stellarv1.ServiceInstance {
	m := &stellarv1.ServiceInstance{
		Project: text(s.Project), Service: text(s.Service), Node: text(s.Node), Local: s.Local,
		Name: text(s.Name), Namespace: text(s.Namespace), Container: text(s.Container),
		State: string(s.State), Health: string(s.Health), ExitCode: int32(s.ExitCode), Since: stamp(s.Since), Reason: text(s.Reason), Copy: string(s.Copy),
		Networks: Each(s.Networks, text), PlainEngine: s.PlainEngine, Stateless: s.Stateless,
		ExposedPorts: Each(s.ExposedPorts, text), PublishedPorts: Each(s.PublishedPorts, fromPort), ForwardedPorts: Each(s.ForwardedPorts, FromPortForward),
	}
	if s.Problem != nil {
		m.Problem = fromFinding(*s.Problem)
	}
	return m
}

func toServiceInstance(m *stellarv1.ServiceInstance) api.ServiceInstance {
	s := api.ServiceInstance{
		Project: m.GetProject(), Service: m.GetService(), Node: m.GetNode(), Local: m.GetLocal(),
		Name: m.GetName(), Namespace: m.GetNamespace(), Container: m.GetContainer(),
		State: api.ServiceState(m.GetState()), Health: api.ServiceHealth(m.GetHealth()), ExitCode: int(m.GetExitCode()),
		Since: moment(m.GetSince()), Reason: m.GetReason(), Copy: api.ServiceCopy(m.GetCopy()),
		Networks: Each(m.GetNetworks(), text), PlainEngine: m.GetPlainEngine(), Stateless: m.GetStateless(),
		ExposedPorts: Each(m.GetExposedPorts(), text), PublishedPorts: Each(m.GetPublishedPorts(), toPort), ForwardedPorts: Each(m.GetForwardedPorts(), ToPortForward),
	}
	if m.GetProblem() != nil {
		s.Problem = new(toFinding(m.GetProblem()))
	}
	return s
}

func fromContainerNetworks(c api.ContainerNetworks) *stellarv1.ContainerNetworks {
	return &stellarv1.ContainerNetworks{
		Node: text(c.Node), Local: c.Local, Name: text(c.Name), Namespace: text(c.Namespace), Container: text(c.Container),
		Project: text(c.Project), Service: text(c.Service), Running: c.Running, OptedOut: c.OptedOut,
		Networks: Each(c.Networks, text), PlainNetworks: Each(c.PlainNetworks, text), NetworkMode: text(c.NetworkMode), Detached: c.Detached,
	}
}

func toContainerNetworks(m *stellarv1.ContainerNetworks) api.ContainerNetworks {
	return api.ContainerNetworks{
		Node: m.GetNode(), Local: m.GetLocal(), Name: m.GetName(), Namespace: m.GetNamespace(), Container: m.GetContainer(),
		Project: m.GetProject(), Service: m.GetService(), Running: m.GetRunning(), OptedOut: m.GetOptedOut(),
		Networks: Each(m.GetNetworks(), text), PlainNetworks: Each(m.GetPlainNetworks(), text), NetworkMode: m.GetNetworkMode(), Detached: m.GetDetached(),
	}
}

func fromDockerNetworkName(n api.DockerNetworkName) *stellarv1.DockerNetworkName {
	return &stellarv1.DockerNetworkName{Node: text(n.Node), Network: text(n.Network), Name: text(n.Name)}
}

func toDockerNetworkName(m *stellarv1.DockerNetworkName) api.DockerNetworkName {
	return api.DockerNetworkName{Node: m.GetNode(), Network: m.GetNetwork(), Name: m.GetName()}
}
