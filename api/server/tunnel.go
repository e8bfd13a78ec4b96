package server

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// TunnelProber tests the node's WireGuard tunnels.
type TunnelProber interface {
	// ProbeTunnels tests the WireGuard handshakes that encrypt=always requires, which may take a few seconds. If
	// allNodes is true, it asks every member, and returns only the pairs of nodes that have a problem.
	ProbeTunnels(ctx context.Context, allNodes bool) (api.TunnelReport, error)
}

func (h routesHandler) ProbeTunnels(ctx context.Context, m *stellarv1.RoutesProbeTunnelsRequest) (*stellarv1.RoutesProbeTunnelsResponse, error) {
	_, forwarded := Forwarded(ctx)
	return rpc.Call(ctx, h.backend.ProbeTunnels, m.GetAllNodes() && !forwarded, wire.FromTunnelReport)
}
