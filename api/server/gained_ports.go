package server

import (
	"context"
	"errors"

	"connectrpc.com/connect"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// GainedPorts is an optional interface of a Backend.
type GainedPorts interface {
	// GainedPorts returns the forwarded ports that will newly lead to one of the containers. It changes nothing, and
	// needs no Raft leader.
	GainedPorts(ctx context.Context, planned []api.PlannedContainer) ([]api.PortForward, error)
}

func (h portsHandler) Gained(ctx context.Context, m *stellarv1.PortsGainedRequest) (*stellarv1.PortsGainedResponse, error) {
	backend, ok := h.backend.(GainedPorts)
	if !ok {
		return nil, connect.NewError(connect.CodeUnimplemented, errors.New("this agent does not predict the targets of forwarded ports"))
	}
	ports, err := backend.GainedPorts(ctx, wire.Each(m.GetContainers(), wire.ToPlannedContainer))
	return &stellarv1.PortsGainedResponse{Ports: wire.Each(ports, wire.FromPortForward)}, rpc.Error(err)
}
