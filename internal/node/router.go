package node

import (
	"context"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/routers"
	"stellar.io/stellar/internal/observe/health"
	"stellar.io/stellar/internal/observe/metrics"
	"stellar.io/stellar/routes"
)

// startRouter brings up the parts of an infrastructure router: what a server tells it, and the
// routes that follow from that.
func (n *Node) startRouter(ctx context.Context, g *errgroup.Group) error {
	r := &health.Router{}
	r.Routes = routes.New(routes.Config{
		Namespace: -1, Wants: func() routes.Wants { return routerWants(r.Subnets(), r.Told()) }, Logger: n.log, OnRound: n.meters.Routed,
		OnRepair: func(routes.Route) { n.meters.Repaired("route") },
	})
	var err error
	if r.Router, err = routers.Open(n.Self, r.Routes.Changed); err != nil {
		return err
	}
	n.reg.MustRegister(metrics.Routes(r.Routes))
	n.router.Store(r)
	n.log.Info("router is up", "node", n.id.Name, "id", n.id.ID.Short())
	g.Go(func() error { return r.Run(ctx) })
	g.Go(func() error { return r.Routes.Run(ctx) })
	return nil
}

// routerWants is what the routes of an infrastructure router follow from. Before a server has
// told the subnets, none of before is taken away.
func routerWants(known peerapi.Subnets, told bool) routes.Wants {
	w := routes.Wants{Network: known.Network, Others: known.Others, Forwards: true, Complete: told}
	for _, s := range known.Subnets {
		w.Peers = append(w.Peers, routes.Peer{Node: s.Node, Subnet: s.Subnet, Address: s.Link})
	}
	return w
}

// routeManager is that of a node or of a router.
func (n *Node) routeManager() (*routes.Manager, error) {
	if r := n.router.Load(); r != nil {
		return r.Routes, nil
	}
	p, err := n.ready()
	if err != nil {
		return nil, err
	}
	return p.Routes, nil
}

// noNode is what a router answers that is asked for what only nodes know.
func noNode() error {
	return api.Errorf(api.CodeConflict, "this machine is an infrastructure router and stores only routes").
		WithHint("run the command on a node; on a router, use stellar status or stellar route ls")
}
