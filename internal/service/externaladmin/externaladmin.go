// Package externaladmin answers the API's calls about this node's external services. Package external keeps them.
package externaladmin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/network/networks"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/internal/service/portadmin"
	"stellar.io/stellar/ipam"
)

// Backend implements server.ExternalServices.
type Backend struct {
	ID    ipam.NodeID // this node's
	Name  string
	Parts service.Ready
}

var _ server.ExternalServices = (*Backend)(nil)

// AddExternalService implements server.ExternalServices.
func (b *Backend) AddExternalService(ctx context.Context, spec api.ExternalServiceSpec) (change api.ExternalServiceChange, err error) {
	s, err := external.Parse(spec)
	if err != nil {
		return change, err
	}
	p, err := b.Parts()
	if err != nil {
		return change, err
	}
	if before, replaces := p.External.Lookup(s.Name); replaces {
		change.Replaced = new(complete(p, b.Name, before.Settings()))
	}
	p.View(func(state *ipam.State) { change.Warnings = b.namesakeWarnings(state, s) })
	if spec.DryRun {
		change.ExternalService = complete(p, b.Name, s.Settings())
		return change, p.External.Admit(s)
	}
	if err := p.External.Add(ctx, s); err != nil {
		return api.ExternalServiceChange{}, err
	}
	change.ExternalService = complete(p, b.Name, p.External.DescribeOne(ctx, s))
	return change, nil
}

// namesakeWarnings returns a warning for each node on which something else has the service's name in its network.
func (b *Backend) namesakeWarnings(state *ipam.State, s external.Service) (warnings []string) {
	for _, lease := range networks.LeasesNamed(state, s.Network, s.Name) {
		other := "a container"
		if external.IsOwner(lease.Owner) {
			if lease.Node == b.ID {
				continue
			}
			other = "an external service"
		}
		node, _ := state.Node(lease.Node)
		warnings = append(warnings, fmt.Sprintf("%s on %s has the name %s in network %s too, so a client gets the nearer one, or no address", other, node.Name, s.Name, s.Network))
	}
	return slices.Compact(warnings)
}

// RemoveExternalService implements server.ExternalServices.
func (b *Backend) RemoveExternalService(ctx context.Context, name string, dryRun bool) (api.ExternalService, error) {
	p, err := b.Parts()
	if err != nil {
		return api.ExternalService{}, err
	}
	s, err := p.External.Find(strings.ToLower(name))
	if err != nil {
		return api.ExternalService{}, err
	}
	removed := complete(p, b.Name, s.Settings())
	removed.Address = p.External.Status(s).Lease
	if dryRun {
		return removed, nil
	}
	removed.State = api.ExternalDetached
	defer p.Forwards.Changed()
	return removed, p.External.Remove(ctx, s.Name)
}

// List returns the external services of this node, whose name is node. It probes them.
func List(ctx context.Context, p *service.Parts, node string) []api.ExternalService {
	list := p.External.Describe(ctx)
	for i, s := range list {
		list[i] = complete(p, node, s)
	}
	return list
}

// complete adds the node and the forwarded ports to the description of a local service.
func complete(p *service.Parts, node string, s api.ExternalService) api.ExternalService {
	s.Node, s.Local = node, true
	_, directory := p.Forwards.Routes()
	for _, f := range directory.PortsTo(hostOf(p.Subnet.Node, s.Name, s.Network)) {
		s.ForwardedPorts = append(s.ForwardedPorts, portadmin.Describe(f))
	}
	return s
}

// hostOf describes an external service as package forwards needs it.
func hostOf(node ipam.NodeID, name, network string) zone.Host {
	return zone.Host{Node: node, Network: network, Name: strings.ToLower(name), Owner: external.Namespace + "/" + name}
}
