package server

import (
	"context"
	"math"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// Tracer follows packets.
type Tracer interface {
	// Trace follows a packet there and back, and asks the other nodes on its way for
	// their parts. api.CodeNotFound, api.CodeConflict or api.CodeInvalid for ends that
	// are none.
	Trace(ctx context.Context, s api.TraceSpec) (api.Trace, error)
	// TraceSide is this node's part; s.Local is on it.
	TraceSide(ctx context.Context, s api.TraceSideSpec) (api.TraceSide, error)
}

type traceHandler struct{ *Server }

func (h traceHandler) Path(ctx context.Context, m *stellarv1.TracePathRequest) (*stellarv1.TracePathResponse, error) {
	s := wire.ToTraceSpec(m)
	for _, end := range []string{s.From, s.To} {
		if strings.TrimSpace(end) == "" || len(end) > maxTraceEnd {
			return nil, api.Errorf(api.CodeInvalid, "%s is not a container, IP address or node", quoted(end))
		}
	}
	t, err := h.backend.Trace(ctx, s)
	if err != nil {
		return nil, err
	}
	_, notAddress := api.ParseAddress(s.To)
	hasPort := notAddress != nil && strings.Contains(s.To, ":")
	if s.Probe || hasPort {
		h.audit(ctx, "packets sent on request", "from", t.From.String(), "to", t.To.String())
	}
	return wire.FromTrace(t), nil
}

// maxTraceEnd bounds what names an end: a namespace and a container.
const maxTraceEnd = 512

func (h traceHandler) Side(ctx context.Context, m *stellarv1.TraceSideRequest) (*stellarv1.TraceSideResponse, error) {
	return h.side(ctx, m, false)
}

func (h traceHandler) Probe(ctx context.Context, m *stellarv1.TraceSideRequest) (*stellarv1.TraceSideResponse, error) {
	return h.side(ctx, m, true)
}

func (h traceHandler) side(ctx context.Context, m *stellarv1.TraceSideRequest, probe bool) (*stellarv1.TraceSideResponse, error) {
	s := wire.ToTraceSideSpec(m)
	s.Probe = probe
	if from, to := s.Local.Address, s.Remote.Address; !from.IsValid() || from.BitLen() != to.BitLen() {
		return nil, api.Errorf(api.CodeInvalid, "both ends of a trace need an address, of the same family")
	}
	if m.GetPort() > math.MaxUint16 {
		return nil, api.Errorf(api.CodeInvalid, "%d is not a TCP port", m.GetPort())
	}
	if s.Connect && !probe { // all members may call Side, but only servers may send from a container
		return nil, api.Errorf(api.CodeInvalid, "only a probe may open a connection")
	}
	if s.Resolve != "" && !probe {
		return nil, api.Errorf(api.CodeInvalid, "only a probe may send a DNS query")
	}
	side, err := h.backend.TraceSide(ctx, s)
	if err != nil {
		return nil, err
	}
	if probe {
		h.audit(ctx, "packets sent on request", "from", s.Local.String(), "to", s.Remote.String())
	}
	return wire.FromTraceSide(side), nil
}
