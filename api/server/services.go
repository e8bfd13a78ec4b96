package server

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// Services reports the state of services.
type Services interface {
	// Services lists the services of a project. An empty project selects all projects.
	//
	// A request from a user covers all nodes. A request from another node covers only this node. The call succeeds even
	// if the cluster has no Raft leader or a node is unreachable.
	Services(ctx context.Context, project string) (api.ServiceList, error)
}

type servicesHandler struct{ *Server }

func (h servicesHandler) List(ctx context.Context, m *stellarv1.ServicesListRequest) (*stellarv1.ServicesListResponse, error) {
	return rpc.Call(ctx, h.backend.Services, m.GetProject(), wire.FromServiceList)
}
