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

// Services is an optional part of a Backend: the state of compose services.
type Services interface {
	// Services lists a project's services on all nodes, or all projects' services for "". For a request of
	// another node it lists only this node's services. It needs no leader, and a silent node is no error.
	Services(ctx context.Context, project string) (api.ServiceList, error)
}

type servicesHandler struct{ *Server }

func (h servicesHandler) List(ctx context.Context, m *stellarv1.ServicesListRequest) (*stellarv1.ServicesListResponse, error) {
	s, ok := h.backend.(Services)
	if !ok {
		return nil, connect.NewError(connect.CodeUnimplemented, errors.New("this agent does not report services"))
	}
	list, err := s.Services(ctx, m.GetProject())
	return wire.FromServiceList(list), rpc.Error(err)
}
