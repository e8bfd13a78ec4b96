package node

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/internal/service/portadmin"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// readFirewall reads the packet filters of the agent's own namespace.
func readFirewall(ctx context.Context) (firewall.Ruleset, error) { return host.Filters(ctx, -1) }

// newPortBackend returns the backend of the calls about forwarded ports.
func (n *Node) newPortBackend(ready service.Ready) *portadmin.Explainer {
	return &portadmin.Explainer{
		Backend: &portadmin.Backend{ID: n.id.ID, Name: n.id.Name, Parts: ready, Firewall: readFirewall, StartCommand: n.startCommand},
		ListServices: func(ctx context.Context, project string) (api.ServiceList, error) {
			return n.inventoryBackend.Services(ctx, project)
		},
	}
}

// startCommand implements portadmin.Backend.StartCommand.
func (n *Node) startCommand(ctx context.Context, target ipam.PortTarget) string {
	return n.inventoryBackend.StartCommand(ctx, target)
}

// runForwards maintains the forwarded ports until ctx ends.
func (n *Node) runForwards(ctx context.Context, p *parts) error {
	return p.Forwards.Run(ctx, forwards.Sources{
		Cluster: p.Member, Own: p.offers.Load(), Zone: p.names.Load(), Net: p.Net, Tunnel: p.Ways,
		Peers:   func() []routes.Peer { return p.wants.Load().Peers },
		Monitor: n.peers,
		Exit:    func() portforward.Exit { return p.Exits.State().Role() },
		Endpoints: func() []directory.Endpoint {
			return p.Directory.EndpointsWith(func(e *directory.Endpoint) bool { return e.HostIfname != "" })
		},
		VoidsPin: p.External.VoidsPin,
		Propose:  p.Propose,
		Reports: func(ctx context.Context, node ipam.NodeID) (map[ipam.ListenPort]forwards.Report, error) {
			return portadmin.FetchReports(ctx, &p.Parts, node)
		},
	})
}
