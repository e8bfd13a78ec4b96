package client

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// ConnectDocker connects Docker networks on this node to Stellar networks; see server.DockerConnector.
func (c *Client) ConnectDocker(ctx context.Context, call api.DockerConnection) (api.DockerConnectionResult, error) {
	m, err := c.docker.Connect(ctx, wire.FromDockerConnection(call))
	return wire.ToDockerConnectionResult(m), c.fail(ctx, err)
}

// DisconnectDocker disconnects Docker networks on this node from their Stellar networks; see server.DockerConnector.
func (c *Client) DisconnectDocker(ctx context.Context, call api.DockerDisconnection) (api.DockerConnectionResult, error) {
	m, err := c.docker.Disconnect(ctx, wire.FromDockerDisconnection(call))
	return wire.ToDockerConnectionResult(m), c.fail(ctx, err)
}

// ListDocker returns the Docker networks on this node; see server.DockerConnector.
func (c *Client) ListDocker(ctx context.Context, hostNetworkID string) ([]api.DockerNetwork, error) {
	m, err := c.docker.List(ctx, &stellarv1.DockerListRequest{HostNetworkId: hostNetworkID})
	return wire.Each(m.GetNetworks(), wire.ToDockerNetwork), c.fail(ctx, err)
}
