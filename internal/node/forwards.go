package node

import (
	"context"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/diagnose/host"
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
		Peers:     func() []routes.Peer { return p.wants.Load().Peers },
		Monitor:   n.peers,
		Exit:      func() portforward.Exit { return p.Exits.State().Role() },
		Endpoints: func() []forwards.Endpoint { return attachedEndpoints(p.Agent.Endpoints()) },
		VoidsPin:  p.External.VoidsPin,
		Propose:   p.Propose,
		Reports: func(ctx context.Context, node ipam.NodeID) (map[ipam.ListenPort]forwards.Report, error) {
			return portadmin.FetchReports(ctx, &p.Parts, node)
		},
	})
}

// attachedEndpoints describes the endpoints that have an interface, for package forwards.
func attachedEndpoints(all []agent.Endpoint) (attached []forwards.Endpoint) {
	for _, e := range all {
		if e.HostIfname == "" {
			continue
		}
		out := forwards.Endpoint{Lease: e.Address, Network: e.Network, ConnectedAddress: e.ConnectedAddress, HostIfname: e.HostIfname, PID: e.PID}
		if e.DockerAddress.IsValid() {
			out.DockerAddress, out.DockerBridge = e.DockerAddress, e.Owner.Interface
		} else {
			// A PID of 0 means "no task" only after the agent has inspected the container.
			out.WithoutTask = e.PID == 0 && e.NamesKnown
		}
		attached = append(attached, out)
	}
	return attached
}
