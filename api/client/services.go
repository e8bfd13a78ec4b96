package client

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// Services lists the services of a compose project on all nodes. An empty project selects all services: those
// of all projects, those of the label stellar.io/service, and the external ones.
func (c *Client) Services(ctx context.Context, project string) (api.ServiceList, error) {
	return rpc.Call(ctx, c.services.List, &stellarv1.ServicesListRequest{Project: project}, wire.ToServiceList)
}
