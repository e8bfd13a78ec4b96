package client

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// CreateNetwork makes a network.
func (c *Client) CreateNetwork(ctx context.Context, s api.NetworkSpec) (api.NetworkDetail, error) {
	return rpc.Call(ctx, c.networks.Create, wire.FromNetworkSpec(s), wire.ToNetworkDetail)
}

// Networks lists the networks, and the grants between them.
func (c *Client) Networks(ctx context.Context) ([]api.Network, []api.NetworkGrant, error) {
	m, err := c.networks.List(ctx, &stellarv1.NetworksListRequest{})
	return wire.Each(m.GetNetworks(), wire.ToNetwork), wire.Each(m.GetGrants(), wire.ToNetworkGrant), err
}

// Network returns all about one.
func (c *Client) Network(ctx context.Context, name string) (api.NetworkDetail, error) {
	return rpc.Call(ctx, c.networks.Inspect, &stellarv1.NetworksInspectRequest{Name: name}, wire.ToNetworkDetail)
}

// SetNetwork changes one.
func (c *Client) SetNetwork(ctx context.Context, n api.NetworkChange) (api.NetworkDetail, error) {
	return rpc.Call(ctx, c.networks.Set, wire.FromNetworkChange(n), wire.ToNetworkDetail)
}

// RemoveNetwork removes one; with force also from the containers in it.
func (c *Client) RemoveNetwork(ctx context.Context, name string, force bool) error {
	_, err := c.networks.Remove(ctx, &stellarv1.NetworksRemoveRequest{Name: name, Force: force})
	return err
}

// AllowNetwork lets containers of one network open connections to another's, which it returns.
func (c *Client) AllowNetwork(ctx context.Context, g api.NetworkGrant) (api.NetworkDetail, error) {
	return rpc.Call(ctx, c.networks.Allow, &stellarv1.NetworksAllowRequest{Grant: wire.FromNetworkGrant(g)}, wire.ToNetworkDetail)
}

// DenyNetwork ends that, open connections too.
func (c *Client) DenyNetwork(ctx context.Context, g api.NetworkGrant) (api.NetworkDetail, error) {
	return rpc.Call(ctx, c.networks.Deny, &stellarv1.NetworksDenyRequest{Grant: wire.FromNetworkGrant(g)}, wire.ToNetworkDetail)
}

// NetworksInForce waits until the node follows the state of an index; see server.Networks.
func (c *Client) NetworksInForce(ctx context.Context, index uint64) (uint64, string, error) {
	m, err := c.networks.InForce(ctx, &stellarv1.NetworksInForceRequest{Index: index})
	return m.GetIndex(), m.GetProblem(), err
}
