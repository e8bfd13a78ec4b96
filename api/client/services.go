package client

import (
	"context"
	"strings"

	"connectrpc.com/connect"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// Services lists a compose project's services on all nodes, or all projects' services for "".
// The error has api.CodeConflict if the agent is too old.
func (c *Client) Services(ctx context.Context, project string) (api.ServiceList, error) {
	m, err := c.services.List(ctx, &stellarv1.ServicesListRequest{Project: strings.ToValidUTF8(project, "?")})
	if connect.CodeOf(err) == connect.CodeUnimplemented {
		return api.ServiceList{}, tooOld("reports of services")
	}
	return wire.ToServiceList(m), c.fail(ctx, err)
}
