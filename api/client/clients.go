package client

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// AddClient lets a machine outside the cluster in.
func (c *Client) AddClient(ctx context.Context, s api.ClientSpec) (api.ClientAccess, error) {
	return rpc.Call(ctx, c.clients.Add, wire.FromClientSpec(s), wire.ToClientAccess)
}

// Clients lists the machines outside the cluster that are let in.
func (c *Client) Clients(ctx context.Context) ([]api.Client, error) {
	m, err := c.clients.List(ctx, &stellarv1.ClientsListRequest{})
	return wire.Each(m.GetClients(), wire.ToClient), err
}

// RemoveClient cuts one off.
func (c *Client) RemoveClient(ctx context.Context, name string) (api.Client, error) {
	m, err := c.clients.Remove(ctx, &stellarv1.ClientsRemoveRequest{Name: name})
	return wire.ToClient(m.GetClient()), err
}
