package wire

import (
	"stellar.io/stellar/api"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// FromDockerConnection encodes the request of Docker.Connect.
func FromDockerConnection(c api.DockerConnection) *stellarv1.DockerConnectRequest {
	return &stellarv1.DockerConnectRequest{
		Networks: Each(c.Networks, FromDockerNetworkSpec), Declared: c.Declared, HostNetworkId: text(c.HostNetworkID),
		DryRun: c.DryRun, Join: c.Join, ForCompose: c.ForCompose,
	}
}

// ToDockerConnection decodes the request of Docker.Connect.
func ToDockerConnection(m *stellarv1.DockerConnectRequest) api.DockerConnection {
	return api.DockerConnection{
		Networks: Each(m.GetNetworks(), ToDockerNetworkSpec), Declared: m.GetDeclared(), HostNetworkID: m.GetHostNetworkId(),
		DryRun: m.GetDryRun(), Join: m.GetJoin(), ForCompose: m.GetForCompose(),
	}
}

// FromDockerDisconnection encodes the request of Docker.Disconnect.
func FromDockerDisconnection(d api.DockerDisconnection) *stellarv1.DockerDisconnectRequest {
	return &stellarv1.DockerDisconnectRequest{Networks: Each(d.Networks, FromDockerNetworkSpec), HostNetworkId: text(d.HostNetworkID), DryRun: d.DryRun}
}

// ToDockerDisconnection decodes the request of Docker.Disconnect.
func ToDockerDisconnection(m *stellarv1.DockerDisconnectRequest) api.DockerDisconnection {
	return api.DockerDisconnection{Networks: Each(m.GetNetworks(), ToDockerNetworkSpec), HostNetworkID: m.GetHostNetworkId(), DryRun: m.GetDryRun()}
}

// FromDockerConnectionResult encodes the response of Docker.Connect and Docker.Disconnect.
func FromDockerConnectionResult(r api.DockerConnectionResult) *stellarv1.DockerConnectResponse {
	return &stellarv1.DockerConnectResponse{Networks: Each(r.Networks, fromConnectionOutcome), Notices: Each(r.Notices, text)}
}

// ToDockerConnectionResult decodes the response of Docker.Connect and Docker.Disconnect.
func ToDockerConnectionResult(m *stellarv1.DockerConnectResponse) api.DockerConnectionResult {
	return api.DockerConnectionResult{Networks: Each(m.GetNetworks(), toConnectionOutcome), Notices: m.GetNotices()}
}

func fromConnectionOutcome(o api.DockerConnectionOutcome) *stellarv1.DockerConnectionOutcome {
	return &stellarv1.DockerConnectionOutcome{
		Network: FromDockerNetwork(o.DockerNetwork), Changed: o.Changed, OtherNodes: Each(o.OtherNodes, text), Discovery: o.Discovery,
		Created: o.Created,
	}
}

func toConnectionOutcome(m *stellarv1.DockerConnectionOutcome) api.DockerConnectionOutcome {
	return api.DockerConnectionOutcome{
		DockerNetwork: ToDockerNetwork(m.GetNetwork()), Changed: m.GetChanged(), OtherNodes: m.GetOtherNodes(), Discovery: m.GetDiscovery(),
		Created: m.GetCreated(),
	}
}

// FromDockerNetwork encodes an entry of Docker.List.
func FromDockerNetwork(n api.DockerNetwork) *stellarv1.DockerNetwork {
	return &stellarv1.DockerNetwork{
		Name: text(n.Name), State: text(string(n.State)), Network: text(n.Network), Missing: n.Missing,
		Containers: Each(n.Containers, text), Stopped: Each(n.Stopped, text), Sidecars: Each(n.Sidecars, text), Problem: text(n.Problem),
	}
}

// ToDockerNetwork decodes an entry of Docker.List.
func ToDockerNetwork(m *stellarv1.DockerNetwork) api.DockerNetwork {
	return api.DockerNetwork{
		Name: m.GetName(), State: api.DockerNetworkState(m.GetState()), Network: m.GetNetwork(), Missing: m.GetMissing(),
		Containers: m.GetContainers(), Stopped: m.GetStopped(), Sidecars: m.GetSidecars(), Problem: m.GetProblem(),
	}
}
