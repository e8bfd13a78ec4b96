package node

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service/portadmin"
	"stellar.io/stellar/internal/service/publicports"
	"stellar.io/stellar/internal/service/settings"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// readFirewall reads the packet filters of the agent's own namespace.
func readFirewall(ctx context.Context) (firewall.Ruleset, error) { return host.Filters(ctx, -1) }

// newPortBackend returns the backend of the calls about forwarded ports.
func (n *Node) newPortBackend() *portadmin.Explainer {
	return &portadmin.Explainer{
		Backend: &portadmin.Backend{ID: n.id.ID, Name: n.id.Name, Parts: of(n, portParts), Firewall: readFirewall},
		ListServices: func(ctx context.Context, project string) (api.ServiceList, error) {
			return n.inventoryBackend.Services(ctx, project)
		},
	}
}

func portParts(p *parts) *portadmin.Parts {
	return &portadmin.Parts{Member: p.Member.Member, Directory: p.Directory, Forwards: p.Forwards, External: p.External, Net: p.Net}
}

// newPublicBackend returns the backend of the calls about what the internet reaches.
func (n *Node) newPublicBackend() *publicports.Backend {
	return &publicports.Backend{
		ID: n.id.ID, Name: n.id.Name, Docker: dockerstate.NewAPI(n.opts.Config.Docker.Address), Served: n.catalog.Served,
		Parts: of(n, func(p *parts) *publicports.Parts {
			return &publicports.Parts{Member: p.Member.Member, Directory: p.Directory, Forwards: p.Forwards, External: p.External}
		}),
	}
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
			return portadmin.FetchReports(ctx, portParts(p), node)
		},
	})
}

// runRecordPins maintains the pins of the DNS records until ctx ends.
func (n *Node) runRecordPins(ctx context.Context, p *parts) error {
	return p.records.Run(ctx, settings.PinSources{
		Cluster: p.Member, Self: n.id.ID, Leads: p.Leads, Peers: n.peers, VoidsPin: p.External.VoidsPin,
	})
}
