package diagnose

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/linux/egress"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/network/exits"
	"stellar.io/stellar/ipam"
)

// addExitFacts fills in f.Exit if the local container opens a connection to the internet, and is in a network with an exit.
func (b *Backend) addExitFacts(ctx context.Context, p *parts, s api.TraceSideSpec, f *trace.Facts) error {
	state := p.Exits.State()
	fromContainer := s.Local.Kind == api.TraceContainer && !s.Answering
	toInternet := s.Remote.Kind != api.TraceContainer && !f.SameNode && !state.Spec.IsLocal(s.Remote.Address)
	if len(state.Networks) == 0 || !fromContainer || !toInternet {
		return nil
	}
	m, ok, err := p.exitMemberAt(state, s.Local.Address)
	i := slices.IndexFunc(m.routes, func(r egress.DefaultRoute) bool { return r.IPv6 == s.Remote.Address.Is6() })
	if !ok || i < 0 {
		return err // Another hop reports a missing default route.
	}
	if problem, err := m.pathProblem(state, m.routes[i], s.Remote.Address); problem.Code != "" || err != nil {
		f.Exit = &trace.Exit{Network: m.network.Name, Node: m.network.Exit, Problem: problem}
		return err
	}
	if m.routes[i].Ingress == "" {
		return nil // A VPN in the container carries the packets.
	}
	n := m.network
	if k := slices.IndexFunc(state.Networks, func(o exits.Network) bool { return o.Name == m.networkOf(m.routes[i]) }); k >= 0 {
		n = state.Networks[k]
	}
	f.Exit = &trace.Exit{Network: n.Name, Node: n.Exit, Problem: b.networkProblem(ctx, p, n)}
	if n.Problem.Code != "" || s.Remote.Address.Is6() {
		return nil
	}
	f.Tunnel, _ = p.pathTo(ctx, n.Exit, b.id.Name)
	f.Tunnel.Device, f.Exit.MTU = state.Spec.Tunnel, cmp.Or(state.Spec.MTU, p.Routes.Wants().Tunnel.MTU)
	if f.Tunnel.Problem.Code == "" && !s.Connect {
		f.Exit.Probe, f.Exit.Unsent = b.probeExit(ctx, p, state.Spec, n)
	}
	return nil
}

// exitMemberAt is exitMemberOf for the container with the given address, in any of its networks.
func (p *parts) exitMemberAt(state exits.State, address netip.Addr) (m exitMember, ok bool, err error) {
	own, _ := p.endpointAt(address)
	for _, e := range p.siblingsOf(own) {
		if m, ok, err = p.exitMemberOf(state, e); ok || err != nil {
			break
		}
	}
	return m, ok, err
}

// withExitNode continues the source node's hops on the exit node, if the packets get there.
func (w *tracing) withExitNode(ctx context.Context, here api.TraceSide, s api.TraceSideSpec) api.TraceSide {
	node := trace.ExitNode(here)
	if node == "" {
		return here
	}
	hops, err := w.b.askExitNode(ctx, w.p, node, api.TraceSideSpec{Local: s.Local, Remote: s.Remote})
	if err != nil {
		hops = trace.UnaskedExit(node, err)
	}
	here.Leave = append(here.Leave, hops...)
	return here
}

// askExitNode returns the hops from an exit node's tunnel to s.Remote. It also works within a forwarded request, which
// `stellar check --all-nodes` sends to each node.
func (b *Backend) askExitNode(ctx context.Context, p *parts, name string, s api.TraceSideSpec) ([]api.TraceHop, error) {
	s.Exit = true
	if name == b.id.Name {
		side, err := b.exitSide(ctx, p, s)
		return side.Leave, err
	}
	var node ipam.Node
	p.View(func(state *ipam.State) { node, _ = state.NodeByName(name) })
	ctx, cancel := context.WithTimeout(ctx, sideTimeout)
	defer cancel()
	c, err := p.Contact(ctx, node.ID, node.Address)
	if err != nil {
		return nil, err
	}
	side, err := c.TraceSide(ctx, s)
	return side.Leave, err
}

// exitSide answers a request with api.TraceSideSpec.Exit.
func (b *Backend) exitSide(ctx context.Context, p *parts, s api.TraceSideSpec) (api.TraceSide, error) {
	var subnet ipam.Subnet
	var holds bool
	p.View(func(state *ipam.State) {
		client, _ := state.NodeByName(s.Local.Node)
		subnet, holds = state.SubnetIn(ipam.DefaultNetwork, client.ID)
	})
	if !holds || !s.Remote.Address.Is4() {
		return api.TraceSide{}, api.Errorf(api.CodeInvalid, "an exit forwards only IPv4 packets of the cluster's nodes")
	}
	return b.forwardingSide(ctx, p, portforward.TransitAddress(subnet.Prefix), s.Remote)
}

// forwardingSide inspects how this node forwards packets from another node's transit address to the internet.
func (b *Backend) forwardingSide(ctx context.Context, p *parts, client netip.Addr, to api.TraceEnd) (api.TraceSide, error) {
	f := &trace.Facts{
		NS: -1, Node: b.id.Name, Local: api.TraceEnd{Kind: api.TraceContainer, Address: client}, Remote: api.TraceEnd{Kind: api.TraceOutside, Address: to.Address},
		BridgeName: p.Routes.Wants().Tunnel.Device,
		Network:    netip.PrefixFrom(client, client.BitLen()), // A fix for a firewall then admits only the client.
	}
	applied := p.Net.PortForwards()
	role := trace.ExitRole{Admits: slices.Contains(applied.Spec.Exit.Clients, client), Err: applied.Err}
	p.View(func(s *ipam.State) {
		self, _ := s.Node(b.id.ID)
		advertised, _ := netip.ParseAddrPort(self.Address)
		f.HostIP, role.Advertised = s.LinkOf(self), advertised.Addr()
	})
	defer f.Close()
	if err := trace.Collect(ctx, f); err != nil {
		return api.TraceSide{}, err
	}
	// Stellar's own table admits the clients in a chain that the simulation omits. role.Admits stands for that table.
	f.Host.Filters.Chains = slices.DeleteFunc(f.Host.Filters.Chains, func(c *firewall.Chain) bool { return layout.IsOwn(c.Table) })
	return api.TraceSide{Node: f.Node, Leave: role.Hops(f)}, f.Close()
}
