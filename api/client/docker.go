package client

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// ConnectDocker connects Docker networks on this node to Stellar networks; see server.DockerConnector.
func (c *Client) ConnectDocker(ctx context.Context, call api.DockerConnection) (api.DockerConnectionResult, error) {
	return rpc.Call(ctx, c.docker.Connect, wire.FromDockerConnection(call), wire.ToDockerConnectionResult)
}

// DisconnectDocker disconnects Docker networks on this node from their Stellar networks; see server.DockerConnector.
func (c *Client) DisconnectDocker(ctx context.Context, call api.DockerDisconnection) (api.DockerConnectionResult, error) {
	return rpc.Call(ctx, c.docker.Disconnect, wire.FromDockerDisconnection(call), wire.ToDockerConnectionResult)
}

// ListDocker returns the Docker networks on this node; see server.DockerConnector.
func (c *Client) ListDocker(ctx context.Context, hostNetworkID string) ([]api.DockerNetwork, error) {
	m, err := c.docker.List(ctx, &stellarv1.DockerListRequest{HostNetworkId: hostNetworkID})
	return wire.Each(m.GetNetworks(), wire.ToDockerNetwork), err
}
