package server

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// TunnelProber is an optional part of a Backend. One without it has no tunnels to report.
type TunnelProber interface {
	// ProbeTunnels tries the handshakes that encrypt=always needs, which takes up to a few
	// seconds. With allNodes it asks all members and returns only the pairs with a problem.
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
