package client

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// CreateNetwork makes a network.
func (c *Client) CreateNetwork(ctx context.Context, s api.NetworkSpec) (api.NetworkDetail, error) {
	m, err := c.networks.Create(ctx, wire.FromNetworkSpec(s))
	return wire.ToNetworkDetail(m), c.fail(ctx, err)
}

// Networks lists the networks, and the grants between them.
func (c *Client) Networks(ctx context.Context) ([]api.Network, []api.NetworkGrant, error) {
	m, err := c.networks.List(ctx, &stellarv1.NetworksListRequest{})
	return wire.Each(m.GetNetworks(), wire.ToNetwork), wire.Each(m.GetGrants(), wire.ToNetworkGrant), c.fail(ctx, err)
}

// Network returns all about one.
func (c *Client) Network(ctx context.Context, name string) (api.NetworkDetail, error) {
	m, err := c.networks.Inspect(ctx, &stellarv1.NetworksInspectRequest{Name: name})
	return wire.ToNetworkDetail(m), c.fail(ctx, err)
}

// SetNetwork changes one.
func (c *Client) SetNetwork(ctx context.Context, n api.NetworkChange) (api.NetworkDetail, error) {
	m, err := c.networks.Set(ctx, wire.FromNetworkChange(n))
	return wire.ToNetworkDetail(m), c.fail(ctx, err)
}

// RemoveNetwork removes one; with force also from the containers in it.
func (c *Client) RemoveNetwork(ctx context.Context, name string, force bool) error {
	_, err := c.networks.Remove(ctx, &stellarv1.NetworksRemoveRequest{Name: name, Force: force})
	return c.fail(ctx, err)
}

// AllowNetwork lets containers of one network open connections to another's, which it returns.
func (c *Client) AllowNetwork(ctx context.Context, g api.NetworkGrant) (api.NetworkDetail, error) {
	m, err := c.networks.Allow(ctx, &stellarv1.NetworksAllowRequest{Grant: wire.FromNetworkGrant(g)})
	return wire.ToNetworkDetail(m), c.fail(ctx, err)
}

// DenyNetwork ends that, open connections too.
func (c *Client) DenyNetwork(ctx context.Context, g api.NetworkGrant) (api.NetworkDetail, error) {
	m, err := c.networks.Deny(ctx, &stellarv1.NetworksDenyRequest{Grant: wire.FromNetworkGrant(g)})
	return wire.ToNetworkDetail(m), c.fail(ctx, err)
}

// NetworksInForce waits until the node follows the state of an index; see server.Networks.
func (c *Client) NetworksInForce(ctx context.Context, index uint64) (uint64, string, error) {
	m, err := c.networks.InForce(ctx, &stellarv1.NetworksInForceRequest{Index: index})
	return m.GetIndex(), m.GetProblem(), c.fail(ctx, err)
}
