package routes

import (
	"cmp"
	"context"
	"fmt"

	"stellar.io/stellar/api"
)

// Admin is what an operator may ask of this node's routes. Ready is called at each
// request, and says what is missing before there are any. It implements
// server.RouteAdmin, and Routes of server.Cluster.
type Admin struct{ Ready func() (*Manager, error) }

// Routes returns the routes as the last round has found them. Right after the start, it waits for the first round.
func (a Admin) Routes(ctx context.Context) ([]api.Route, error) {
	m, err := a.Ready()
	if err == nil && !m.hasStatus.Load() {
		_, err = m.Sync(ctx, true)
	}
	if err != nil {
		return nil, err
	}
	return apiRoutes(m.Status()), nil
}

// RouteDrift implements server.RouteAdmin.
func (a Admin) RouteDrift(ctx context.Context) ([]api.Route, error) {
	m, err := a.Ready()
	if err != nil {
		return nil, err
	}
	if _, err := m.Sync(ctx, true); err != nil {
		return nil, err
	}
	return apiRoutes(m.Drift()), nil
}

// SyncRoutes implements server.RouteAdmin.
func (a Admin) SyncRoutes(ctx context.Context, dryRun bool) ([]api.RouteChange, error) {
	m, err := a.Ready()
	if err != nil {
		return nil, err
	}
	changes, err := m.Sync(ctx, dryRun)
	if err != nil {
		return nil, err
	}
	var out []api.RouteChange
	for _, c := range changes {
		out = append(out, api.RouteChange{Action: fmt.Sprint(c.Op), Route: apiRoutes([]Status{{Route: c.Route, State: OK}})[0]})
	}
	return out, nil
}

func apiRoutes(all []Status) (out []api.Route) {
	for _, s := range all {
		d := api.Route{Destination: s.Destination, Via: s.Gateway, Dev: s.Device, Node: s.Node, State: string(s.State), Reason: s.Reason, Path: string(s.Path), PathReason: s.Why}
		if s.Kind == Unreachable {
			d.Dev = cmp.Or(s.Device, "unreachable") // as ip(8) names it
		}
		out = append(out, d)
	}
	return out
}
