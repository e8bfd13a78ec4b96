package client

import (
	"context"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// ProbeTunnels tries the handshakes that encrypt=always needs. With allNodes the agent asks all
// members and returns only the pairs with a problem.
func (c *Client) ProbeTunnels(ctx context.Context, allNodes bool) (api.TunnelReport, error) {
	m, err := c.routes.ProbeTunnels(ctx, &stellarv1.RoutesProbeTunnelsRequest{AllNodes: allNodes})
	return wire.ToTunnelReport(m), c.fail(ctx, err)
}

// RoutesTo returns the agent's routes to the subnets of one node.
func (c *Client) RoutesTo(ctx context.Context, node string) ([]api.Route, error) {
	m, err := c.routes.List(ctx, &stellarv1.RoutesListRequest{Node: node})
	list := wire.Each(m.GetRoutes(), wire.ToRoute)
	return slices.DeleteFunc(list, func(r api.Route) bool { return r.Node != node }), c.fail(ctx, err) // older agents list all
}
