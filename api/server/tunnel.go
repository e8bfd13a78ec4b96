package server

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// TunnelProber is an optional interface of a Backend. A Backend without it reports no tunnels.
type TunnelProber interface {
	// ProbeTunnels tests the WireGuard handshakes that encrypt=always requires, which may take a few seconds. If
	// allNodes is true, it asks every member, and returns only the pairs of nodes that have a problem.
	ProbeTunnels(ctx context.Context, allNodes bool) (api.TunnelReport, error)
}

func (h routesHandler) ProbeTunnels(ctx context.Context, m *stellarv1.RoutesProbeTunnelsRequest) (*stellarv1.RoutesProbeTunnelsResponse, error) {
	prober, ok := h.backend.(TunnelProber)
	if !ok {
		return &stellarv1.RoutesProbeTunnelsResponse{}, nil
	}
	_, forwarded := Forwarded(ctx)
	report, err := prober.ProbeTunnels(ctx, m.GetAllNodes() && !forwarded)
	return wire.FromTunnelReport(report), rpc.Error(err)
}
