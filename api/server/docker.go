package server

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// DockerConnector connects this node's Docker networks to Stellar networks
// without changing anything in Docker. All its methods are idempotent.
type DockerConnector interface {
	// ConnectDocker connects the requested networks, and waits until their running containers are attached. Either all
	// networks are connected or none is. A Raft leader is required only if this node still needs a subnet in one of the
	// Stellar networks.
	ConnectDocker(ctx context.Context, call api.DockerConnection) (api.DockerConnectionResult, error)
	// DisconnectDocker disconnects the requested networks, and waits until their running containers are detached. The
	// node then leaves the Stellar networks that it no longer uses. Leaving requires a Raft leader. If there is none,
	// the node stays in those networks and the result includes a notice.
	DisconnectDocker(ctx context.Context, call api.DockerDisconnection) (api.DockerConnectionResult, error)
	// ListDocker returns Docker's networks, sorted by name. The list includes connected networks that no longer exist in
	// Docker. ListDocker needs no leader. For hostNetworkID, see api.DockerConversion.
	ListDocker(ctx context.Context, hostNetworkID string) ([]api.DockerNetwork, error)
}

func (h dockerHandler) Connect(ctx context.Context, m *stellarv1.DockerConnectRequest) (*stellarv1.DockerConnectResponse, error) {
	result, err := h.backend.ConnectDocker(ctx, wire.ToDockerConnection(m))
	if names := changedDockerNetworks(result); len(names) > 0 && !m.GetDryRun() {
		h.audit(ctx, "Docker networks connected on request", "networks", names)
	}
	return wire.FromDockerConnectionResult(result), err
}

func (h dockerHandler) Disconnect(ctx context.Context, m *stellarv1.DockerDisconnectRequest) (*stellarv1.DockerConnectResponse, error) {
	result, err := h.backend.DisconnectDocker(ctx, wire.ToDockerDisconnection(m))
	if names := changedDockerNetworks(result); len(names) > 0 && !m.GetDryRun() {
		h.audit(ctx, "Docker networks disconnected on request", "networks", names)
	}
	return wire.FromDockerConnectionResult(result), err
}

func changedDockerNetworks(result api.DockerConnectionResult) (names []string) {
	for _, n := range result.Networks {
		if n.Changed {
			names = append(names, n.Name)
		}
	}
	return names
}

func (h dockerHandler) List(ctx context.Context, m *stellarv1.DockerListRequest) (*stellarv1.DockerListResponse, error) {
	list, err := h.backend.ListDocker(ctx, m.GetHostNetworkId())
	return &stellarv1.DockerListResponse{Networks: wire.Each(list, wire.FromDockerNetwork)}, err
}
