// Package endpoints knows the containers that have a network, or asked for one: this
// node's whole, as its agent has them, and those of other nodes as these or the replicated
// state say.
package endpoints

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/networks"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// Parts are the components of a running node that a Backend uses.
type Parts struct {
	*membership.Member
	Directory *directory.Directory
	Networks  *networks.Manager
	// Agent and Net carry out a repair.
	Agent *agent.Agent
	Net   *netsetup.Network
}

// Backend implements server.Endpoints, and ClusterEndpoints of web.Source.
type Backend struct {
	ID    ipam.NodeID // this node's
	Name  string
	Parts func() (*Parts, error)
	// LocalDockerNetworks lists this node's Docker networks.
	LocalDockerNetworks func(context.Context) ([]api.DockerNetwork, error)
}

var _ server.Endpoints = (*Backend)(nil)

// Endpoints implements server.Endpoints.
func (b *Backend) Endpoints(context.Context) ([]api.Endpoint, error) {
	p, err := b.Parts()
	if err != nil {
		return nil, err
	}
	list := p.Directory.Endpoints()
	out := make([]api.Endpoint, 0, len(list))
	for _, e := range list {
		out = append(out, b.describeWithNotice(p, e))
	}
	return out, nil
}

// EndpointsElsewhere implements server.Endpoints.
func (b *Backend) EndpointsElsewhere(ctx context.Context) (all []api.Endpoint, silent []api.SilentNode, err error) {
	p, err := b.Parts()
	if err != nil {
		return nil, nil, err
	}
	for _, a := range membership.AskPeers(ctx, p, membership.RelayTimeout, func(ctx context.Context, c *client.Client) ([]api.Endpoint, error) { return c.Endpoints(ctx, "") }) {
		all = append(all, a.Value...)
		if a.Err != nil {
			silent = append(silent, api.SilentNode{Node: a.Node.Name, Error: whySilent(a.Err)})
		}
	}
	return all, silent, ctx.Err()
}

// whySilent says why a node's containers cannot be listed. `stellar check` has the cause of a failed connection.
func whySilent(err error) string {
	if errors.Is(err, context.DeadlineExceeded) || api.CodeOf(err) == api.CodeUnreachable {
		return "its agent does not answer"
	}
	return err.Error()
}

// describeWithNotice is like Describe, but the reason also says why the container is not ready.
func (b *Backend) describeWithNotice(p *Parts, e directory.Endpoint) api.Endpoint {
	out := Describe(b.Name, e)
	switch notice := p.Directory.Notice(e); {
	case out.Reason == "":
		out.Reason = notice
	case notice != "":
		out.Reason += "; " + notice
	}
	return out
}

// Describe returns an endpoint of a node as the API has it.
func Describe(node string, e directory.Endpoint) api.Endpoint {
	dnsName := ""
	if e.Address.IsValid() {
		dnsName = zone.FullName(e.DNSName(), e.Key.ID, e.Network)
	}
	return api.Endpoint{
		DNSName: dnsName, Namespace: e.Key.Namespace, Container: e.Key.ID, Network: e.Network, Address: e.Address, MAC: e.MAC,
		Node: node, Ifname: e.Ifname, HostIfname: e.HostIfname, State: string(e.State), Ready: string(e.Grade),
		Source: e.Source, Reason: e.Reason, Since: e.Since, Name: e.Name,
		IPv6Address: e.IPv6Address, IPv6Reason: e.IPv6Reason,
		Ports: append(directory.DescribePorts(e.Ports, e.IPv6Ports), directory.DescribePorts(e.DockerPorts, nil)...), DockerAddress: e.DockerAddress,
	}
}

// Endpoint implements server.Endpoints.
func (b *Backend) Endpoint(_ context.Context, ref api.EndpointRef) (api.EndpointDetail, error) {
	p, err := b.Parts()
	if err != nil {
		return api.EndpointDetail{}, err
	}
	e, ok := Find(p.Directory, ref)
	if !ok {
		return api.EndpointDetail{}, api.Errorf(api.CodeNotFound, "no endpoint of container %s", ref)
	}
	n := p.Networks.Of(e.Address)
	d := api.EndpointDetail{
		Endpoint: b.describeWithNotice(p, e), Created: e.Created, PID: e.PID, NetNS: e.NetNS, Subnet: n.Subnet.Prefix, Gateway: n.Gateway(),
		DefaultRoute: e.DefaultRoute, MTU: e.MTU, Hostname: e.Hostname, Strict: e.Strict,
		ResolvConf: string(e.ResolvConf.State), ResolvConfReason: e.ResolvConf.Reason,
	}
	if e.Reason != "" && d.Up() {
		d.Warnings = []string{e.Reason}
	}
	for _, ph := range e.Phases {
		d.Phases = append(d.Phases, api.Phase{Name: ph.Name, Duration: ph.Duration})
	}
	if held, ok := p.Networks.Lookup(e.Owner); ok {
		d.Static, d.Provisional = held.Static, held.Provisional
		d.LeaseState = api.AddressBound
		if held.Attached {
			d.LeaseState = api.AddressAttached
		}
	}
	return d, nil
}

// Find returns the endpoint that a resolved ref names; of several, the first.
func Find(d *directory.Directory, ref api.EndpointRef) (directory.Endpoint, bool) {
	if all := FindAll(d, ref); len(all) > 0 {
		return all[0], true
	}
	return directory.Endpoint{}, false
}

// FindAll returns the endpoints that a resolved ref names. A container's only endpoint has no
// interface name while it has no link, and fits any.
func FindAll(d *directory.Directory, ref api.EndpointRef) []directory.Endpoint {
	return d.EndpointsWith(func(e *directory.Endpoint) bool {
		return e.Key.Namespace == ref.Namespace && e.Key.ID == ref.Container &&
			(ref.Ifname == "" || e.Ifname == "" || e.Ifname == ref.Ifname) && (ref.Network == "" || e.Network == ref.Network)
	})
}

// RepairEndpoint implements server.Endpoints.
func (b *Backend) RepairEndpoint(ctx context.Context, ref api.EndpointRef) (api.Repair, error) {
	p, err := b.Parts()
	if err != nil {
		return api.Repair{}, err
	}
	if err := p.Net.Ensure(ctx); err != nil {
		return api.Repair{}, err
	}
	key := events.Key{Namespace: ref.Namespace, ID: ref.Container}
	_, seq, _ := p.Agent.Events(0)
	before, ok := Find(p.Directory, ref)
	if !ok || !p.Agent.Repair(key) {
		return api.Repair{}, api.Errorf(api.CodeNotFound, "no endpoint of container %s", ref)
	}
	if err := p.Agent.Idle(ctx, key); err != nil {
		return api.Repair{}, err
	}
	e, ok := Find(p.Directory, ref)
	if !ok {
		return api.Repair{}, api.Errorf(api.CodeNotFound, "container %s no longer exists", ref)
	}
	repaired := []string{}
	if e.State != before.State {
		repaired = append(repaired, string(before.State)+" → "+string(e.State))
	}
	news, _, _ := p.Agent.Events(seq)
	all := FindAll(p.Directory, api.EndpointRef{Namespace: ref.Namespace, Container: ref.Container}) // the pass repairs them all
	for _, v := range news {
		if v.Type == "repair" && slices.ContainsFunc(all, func(o directory.Endpoint) bool { return o.HostIfname == v.Subject }) {
			repaired = append(repaired, v.Message)
		}
	}
	return api.Repair{Endpoint: Describe(b.Name, e), Repaired: repaired}, nil
}

// ClusterEndpoints implements web.Source.
func (b *Backend) ClusterEndpoints(ctx context.Context) ([]api.Endpoint, error) {
	out, err := b.Endpoints(ctx)
	if err != nil {
		return nil, err
	}
	p, err := b.Parts()
	if err == nil {
		p.View(func(s *ipam.State) { out = append(out, replicated(s, b.ID)...) })
	}
	return out, err
}

// replicated are the addresses that owners on other nodes have. What only those nodes
// know, such as a reason, is left empty.
func replicated(s *ipam.State, self ipam.NodeID) []api.Endpoint {
	used := 0
	for sub := range s.Subnets() {
		used += s.Usage(sub.SubnetKey).Used
	}
	out := make([]api.Endpoint, 0, used) // growing it would cost more than filling it
	for sub := range s.Subnets() {
		if sub.Node == self || sub.State == ipam.SubnetFree {
			continue
		}
		name := string(sub.Node)
		if m, ok := s.Node(sub.Node); ok {
			name = m.Name
		}
		for l := range s.Leases(sub.SubnetKey) {
			if l.State == ipam.Cooling {
				continue
			}
			e := api.Endpoint{
				Namespace: l.Owner.Namespace, Container: l.Owner.ID, Network: sub.Network, Address: l.Addr, Node: name,
				Ifname: l.Owner.Interface, State: api.StateBound,
				DNSName: zone.FullName(cmp.Or(s.LeaseNames(l).Primary, l.Hostname), l.Owner.ID, sub.Network),
			}
			if l.State == ipam.Attached {
				e.State = api.StateAttached
			}
			out = append(out, e)
		}
	}
	return out
}
