package client

import (
	"context"

	"connectrpc.com/connect"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

const connectedNetworks = "connected Docker networks"

// ConnectDocker connects Docker networks on this node to Stellar networks; see server.DockerConnector.
func (c *Client) ConnectDocker(ctx context.Context, call api.DockerConnection) (api.DockerConnectionResult, error) {
	m, err := c.docker.Connect(ctx, wire.FromDockerConnection(call))
	if connect.CodeOf(err) == connect.CodeUnimplemented {
		return api.DockerConnectionResult{}, tooOld(connectedNetworks)
	}
	return wire.ToDockerConnectionResult(m), c.fail(ctx, err)
}

// DisconnectDocker disconnects Docker networks on this node from their Stellar networks; see server.DockerConnector. A
// request to disconnect all networks succeeds even if the agent is too old for this call, because such an agent has
// nothing to disconnect.
func (c *Client) DisconnectDocker(ctx context.Context, call api.DockerDisconnection) (api.DockerConnectionResult, error) {
	m, err := c.docker.Disconnect(ctx, wire.FromDockerDisconnection(call))
	switch {
	case connect.CodeOf(err) != connect.CodeUnimplemented:
		return wire.ToDockerConnectionResult(m), c.fail(ctx, err)
	case len(call.Networks) == 0:
		return api.DockerConnectionResult{}, nil
	}
	return api.DockerConnectionResult{}, tooOld(connectedNetworks)
}

// ListDocker returns the Docker networks on this node; see server.DockerConnector.
func (c *Client) ListDocker(ctx context.Context, hostNetworkID string) ([]api.DockerNetwork, error) {
	m, err := c.docker.List(ctx, &stellarv1.DockerListRequest{HostNetworkId: hostNetworkID})
	if connect.CodeOf(err) == connect.CodeUnimplemented {
		return nil, tooOld(connectedNetworks)
	}
	return wire.Each(m.GetNetworks(), wire.ToDockerNetwork), c.fail(ctx, err)
}
