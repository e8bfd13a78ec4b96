package client

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// ProbeTunnels tests the WireGuard handshakes that encrypt=always requires. If allNodes is true, the agent asks every
// member, and returns only the pairs of nodes that have a problem.
func (c *Client) ProbeTunnels(ctx context.Context, allNodes bool) (api.TunnelReport, error) {
	return rpc.Call(ctx, c.routes.ProbeTunnels, &stellarv1.RoutesProbeTunnelsRequest{AllNodes: allNodes}, wire.ToTunnelReport)
}

// RoutesTo returns the agent's routes to the subnets of one node.
func (c *Client) RoutesTo(ctx context.Context, node string) ([]api.Route, error) {
	m, err := c.routes.List(ctx, &stellarv1.RoutesListRequest{Node: node})
	return wire.Each(m.GetRoutes(), wire.ToRoute), err
}
