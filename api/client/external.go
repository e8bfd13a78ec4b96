package client

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// AddExternalService adds an external service on the agent's node, or replaces its settings; see
// server.ExternalServices.
func (c *Client) AddExternalService(ctx context.Context, s api.ExternalServiceSpec) (api.ExternalServiceChange, error) {
	return rpc.Call(ctx, c.services.AddExternal, wire.FromExternalServiceSpec(s), wire.ToExternalServiceChange)
}

// RemoveExternalService removes an external service of the agent's node and returns it. With dryRun, it only returns
// the service.
func (c *Client) RemoveExternalService(ctx context.Context, name string, dryRun bool) (api.ExternalService, error) {
	m, err := c.services.RemoveExternal(ctx, &stellarv1.ServicesRemoveExternalRequest{Name: name, DryRun: dryRun})
	return wire.ToExternalService(m.GetService()), err
}
