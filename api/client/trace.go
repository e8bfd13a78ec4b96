package client

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
)

// Trace follows a packet there and back.
func (c *Client) Trace(ctx context.Context, s api.TraceSpec) (api.Trace, error) {
	return rpc.Call(ctx, c.trace.Path, wire.FromTraceSpec(s), wire.ToTrace)
}

// TraceSide returns the node's part of a trace; with s.Probe after real packets.
func (c *Client) TraceSide(ctx context.Context, s api.TraceSideSpec) (api.TraceSide, error) {
	ask := c.trace.Side
	if s.Probe {
		ask = c.trace.Probe
	}
	return rpc.Call(ctx, ask, wire.FromTraceSideSpec(s), wire.ToTraceSide)
}
