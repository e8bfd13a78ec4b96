package client

import (
	"context"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// CheckHost looks for what keeps packets from containers: on the answering node alone,
// or on every node of its cluster.
func (c *Client) CheckHost(ctx context.Context, allNodes bool) (api.CheckReport, error) {
	return rpc.Call(ctx, c.check.Check, &stellarv1.CheckRequest{AllNodes: allNodes}, wire.ToCheck)
}

// CheckPorts finds the rule of the answering server's firewall that closes its ports for new nodes.
func (c *Client) CheckPorts(ctx context.Context) ([]api.CheckFinding, error) {
	m, err := c.check.Check(ctx, &stellarv1.CheckRequest{OnlyPorts: true})
	return wire.ToCheck(m).Items, err
}

// Now returns the wall clock of the node and the hardware addresses of its links.
func (c *Client) Now(ctx context.Context) (now time.Time, macs []string, err error) {
	m, err := c.check.Now(ctx, &stellarv1.NowRequest{})
	return m.GetTime().AsTime(), m.GetMacs(), err
}
