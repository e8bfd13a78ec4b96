package diagnose

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/network/networks"
	"stellar.io/stellar/internal/network/reach"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
)

// TraceSide implements server.Tracer.
func (b *Backend) TraceSide(ctx context.Context, s api.TraceSideSpec) (api.TraceSide, error) {
	p, err := b.parts()
	switch {
	case err != nil:
		return api.TraceSide{}, err
	case s.LAN:
		return b.lanSide(ctx, p, s), nil
	case s.Resolve != "":
		return b.resolverSide(ctx, p, s)
	case s.External:
		return b.externalSide(ctx, p, s)
	case s.Exit:
		return b.exitSide(ctx, p, s)
	}
	prefix, ipv6 := p.prefix(), s.Local.Address.Is6()
	if ipv6 {
		s.Local, s.Remote = unmapped(prefix, s.Local), unmapped(prefix, s.Remote)
		if problem := p.explainMissingIPv6(prefix, s.Local); problem.Code != "" {
			return trace.NoIPv6(b.id.Name, s.Local, problem), nil
		}
	}
	if s.Handshake {
		network, _ := p.networkOf(s.Local.Address)
		return b.handshake(ctx, p, s.Remote.Node, network.Name, ipv6).Side(), nil
	}
	return b.pathSide(ctx, p, s, ipv6)
}

// pathSide answers a request for this node's hops, or for a connection. Even in an IPv6 trace, s has the IPv4 addresses of
// the cluster's containers and hosts.
func (b *Backend) pathSide(ctx context.Context, p *parts, s api.TraceSideSpec, ipv6 bool) (api.TraceSide, error) {
	f := b.sideFacts(p, s)
	if err := b.addAllowFrom(p, s, f); err != nil {
		return api.TraceSide{}, err
	}
	f.FastPath = p.takesFastPath(s, f, ipv6)
	if f.PeerSubnet.IsValid() && !ipv6 {
		f.Tunnel, f.Router = p.pathTo(ctx, s.Remote.Node, b.id.Name)
		f.Tunnel.Problem = b.withOwnFirewall(ctx, p, f.Tunnel.Problem)
		f.NextHop = cmp.Or(f.Router, f.NextHop)
	}
	if err := b.addExitFacts(ctx, p, s, f); err != nil {
		return api.TraceSide{}, err
	}
	f.NS, f.ArrivalMAC = -1, s.ArrivalMAC
	b.addClients(ctx, p, f)
	closeNamespace := p.addLocalContainer(f)
	defer closeNamespace()
	isToLocalContainer := f.SameNode && s.Remote.Kind == api.TraceContainer
	if remote, ok := p.endpointAt(s.Remote.Address); ok && (f.Switched || isToLocalContainer) {
		f.RemoteIfname, f.RemoteMAC = remote.HostIfname, remote.MAC
	}
	b.closePath(p, f, !f.SameNode && (ipv6 || f.Tunnel.Device != ""))
	if ipv6 {
		b.traceIPv6(ctx, p, p.prefix(), f)
	} else if err := p.leaveByDocker(f); err != nil {
		return api.TraceSide{}, err
	}
	if f.Secondary && s.Remote.Kind != api.TraceContainer {
		f.DockerMajor = dockerstate.NewAPI(b.cfg.Docker.Address).MajorVersion(ctx)
	}
	p.useNATAddress(f, b.id.ID)
	if s.Connect {
		return api.TraceSide{Node: f.Node, Port: new(connect(ctx, f))}, nil
	}
	return b.evaluateSide(ctx, p, f, s.Probe)
}

// evaluateSide reads the kernel's state, sends the probes, and returns this node's hops.
func (b *Backend) evaluateSide(ctx context.Context, p *parts, f *trace.Facts, withProbes bool) (api.TraceSide, error) {
	defer f.Close()
	err := trace.Collect(ctx, f)
	var echoes *api.TraceProbe
	if err == nil && withProbes {
		echoes, err = p.sendEchoes(ctx, f)
	}
	if err != nil {
		return api.TraceSide{}, err
	}
	counters := trace.Counters(f) // Read the interface counters before the DNS query increments them.
	queryDNS(ctx, f, withProbes)
	if f.Query != nil {
		status, err := b.node.Status(ctx)
		f.DNSServerFails = err == nil && check.DNSServerFails(status.Checks)
	}
	side := trace.Side(f)
	side.Counters, side.Probe, side.Port = counters, echoes, p.inspectListeners(f)
	missed := inspectCaptures(f)
	if f.Answering {
		side.Enter = append(side.Enter, missed...)
	} else {
		side.Leave = slices.Concat(missed, side.Leave)
	}
	return *side, f.Close()
}

// useNATAddress corrects the source of a connection from another node's host to this host's public address. If that node is
// behind a NAT, the connection bypasses the tunnel, and arrives from the NAT's address.
func (p *parts) useNATAddress(f *trace.Facts, self ipam.NodeID) {
	isBetweenHosts := f.Local.Kind == api.TraceHost && f.Remote.Kind == api.TraceHost
	toPublicAddress := f.Answering && f.Local.Address.Is4() && !p.isClusterAddress(f.Local.Address)
	if !isBetweenHosts || !toPublicAddress {
		return
	}
	seenAs := p.Ways.Endpoints()[f.Remote.Node].Addr()
	if !seenAs.Is4() || seenAs == f.Remote.Address || seenAs.IsPrivate() {
		return
	}
	f.Remote, f.NextHop = api.TraceEnd{Kind: api.TraceOutside, Address: seenAs}, netip.Addr{}
	p.View(func(s *ipam.State) { f.InsideAddress = reach.SubnetAddress(s, self) })
}

// takesFastPath reports whether this node's fast path carries the traffic between the two ends of a trace.
func (p *parts) takesFastPath(s api.TraceSideSpec, f *trace.Facts, ipv6 bool) bool {
	local, remote := s.Local.Address, s.Remote.Address
	// A Docker container has two addresses: one from Docker, and one from Stellar (f.Lease). Between containers on the
	// same bridge (f.Switched), DNS returns Docker's addresses. Check the fast path for Docker's addresses in that case.
	if f.Switched && f.Lease.IsValid() {
		local, remote = f.Local.Address, f.Remote.Address
	}
	return s.Remote.Kind == api.TraceContainer && p.Net.OnFastPath(local, remote, ipv6)
}

// sideFacts collects the facts about this node's side of a trace from the configuration and the cluster state.
func (b *Backend) sideFacts(p *parts, s api.TraceSideSpec) *trace.Facts {
	f := &trace.Facts{
		Node: b.id.Name, Local: s.Local, Remote: s.Remote, Answering: s.Answering, NextHop: s.NextHop, Port: s.Port,
		Network: p.Network.Prefix, Subnet: p.Subnet.Prefix, Gateway: p.Gateway(), DNS: p.dnsServer(), Masquerade: b.cfg.Masquerade, BridgeName: b.cfg.Bridge,
		SameNode: s.Remote.Kind != api.TraceOutside && s.Remote.Node == b.id.Name, Wants: p.Routes.Wants(),
	}
	p.addAttachment(f)
	p.View(func(state *ipam.State) { f.Isolation = isolationOf(networks.PlanOf(state, b.id.ID), f) })
	p.onDockerBridges(f)
	p.View(func(st *ipam.State) {
		if key, ok := st.SubnetOf(s.Remote.Address); ok && !f.SameNode && s.Remote.Kind != api.TraceOutside {
			f.PeerSubnet = key.Prefix
		}
		if m, ok := st.Node(b.id.ID); ok {
			f.HostIP = st.LinkOf(m)
		}
	})
	return f
}

// pathTo returns the tunnel or router that leads to the given peer. t.Problem holds the first known problem on that path.
// Both results are zero for an unknown peer, and for a direct connection within the LAN.
func (p *parts) pathTo(ctx context.Context, node, self string) (t trace.Tunnel, router netip.Addr) {
	w := p.Routes.Wants()
	probed := p.Monitored().Refresh(ctx, func(q monitor.Peer) bool { return q.Name == node && byTunnel(routes.Path(q.Path)) })
	peer := probed.ByName(node)
	t.Relay, t.RTT = peer.Relay, peer.RTT
	for _, f := range p.Ways.Findings(w.Peers, probed) {
		aboutEnd := f.Subject == node || f.Subject == self
		aboutDeadRelay := peer.RelayDown && f.Subject == peer.Relay
		aboutPath := aboutEnd || aboutDeadRelay || f.Subject == w.Router.String()
		if t.Problem.Code == "" && aboutPath {
			t.Problem = f
		}
	}
	i := slices.IndexFunc(w.Peers, func(q routes.Peer) bool { return q.Node == node && !q.Quarantined })
	switch {
	case i < 0:
		return trace.Tunnel{}, router
	case w.Peers[i].Path == routes.Direct && w.Peers[i].SameLAN:
		// A node without WireGuard does not report its LAN, so the peer may be at another site although SameLAN is
		// true.
		for _, f := range p.Ways.Findings(w.Peers[i:i+1], probed) {
			if f.Code == cause.WireGuard {
				return trace.Tunnel{Problem: f}, router
			}
		}
		return trace.Tunnel{}, router
	case w.Peers[i].Path == routes.Router:
		return t, w.Router
	case w.Peers[i].Path == routes.Tunnel || w.Peers[i].Path == routes.Relay:
		t.Device = w.Tunnel.Device
	}
	return t, router
}

// addLocalContainer describes the local container, and opens its network namespace.
// The caller must call done to close the namespace.
func (p *parts) addLocalContainer(f *trace.Facts) (done func()) {
	done = func() {}
	if f.Local.Kind != api.TraceContainer || f.Client != nil {
		return done
	}
	e, ok := p.endpointAt(f.Local.Address)
	if !ok {
		f.ContainerErr = "no endpoint of this node has " + f.Local.Address.String()
		return done
	}
	f.Local.Namespace, f.Local.Container = e.Key.Namespace, e.Key.ID
	f.Endpoint = trace.Endpoint{Known: true, Up: isUp(e), State: string(e.State), Reason: e.Reason, RejectCode: e.RejectCode, Name: e.Name}
	f.Ifname, f.HostIfname, f.MAC = e.Ifname, e.HostIfname, e.MAC
	f.Bound, f.ConnectedAddress, f.NoDNSRoute, f.Secondary = f.Answering, e.ConnectedAddress, e.NoDNSRoute, e.Secondary
	if all := p.siblingsOf(e); len(all) > 1 {
		for _, o := range all {
			if o.Ifname != e.Ifname {
				f.Endpoint.Siblings = append(f.Endpoint.Siblings, o.Ifname)
			}
		}
		f.Endpoint.Network, f.Bound = e.Network, f.Bound || !p.isOutgoingEndpoint(e, all, f.Remote.Address)
	}
	ns, err := p.openNamespace(e)
	if err != nil {
		f.ContainerErr = err.Error()
		return done
	}
	f.NS, f.PID = ns.FD(), e.PID
	return func() { _ = ns.Close() } // The namespace was not modified, so a close error does not matter.
}

// networkOf returns the network that an address belongs to.
func (p *parts) networkOf(a netip.Addr) (n ipam.Network, ok bool) {
	p.View(func(s *ipam.State) {
		key, inside := s.SubnetOf(a)
		if inside {
			n, ok = s.Network(key.Network)
		}
	})
	return n, ok
}

// addAttachment says in f how the local container is attached. In bridge mode, the containers of the default network are on
// the bridge. All other containers have routes of their own.
func (p *parts) addAttachment(f *trace.Facts) {
	isOnBridge := func(e api.TraceEnd) bool {
		isInSubnet := p.Subnet.Prefix.Contains(e.Address) && !p.isClient(e.Address)
		return p.Subnet.Mode == ipam.ModeBridge && (e.Kind != api.TraceContainer || isInSubnet)
	}
	own := f.Local
	if own.Kind != api.TraceContainer && f.SameNode {
		own = f.Remote
	}
	remoteIsOnBridge := f.SameNode && f.Remote.Kind == api.TraceContainer && isOnBridge(f.Remote)
	f.Routed = !isOnBridge(own)
	f.Switched = !f.Routed && remoteIsOnBridge && f.Local.Kind == api.TraceContainer
	if f.Routed {
		f.Gateway = netsetup.RoutedGateway
	}
	if f.Routed && remoteIsOnBridge {
		f.RemoteBridge = f.BridgeName
	}
	p.View(func(s *ipam.State) {
		if key, ok := s.SubnetOf(own.Address); ok && own.Kind == api.TraceContainer {
			f.Subnet = key.Prefix
		}
	})
	if n, ok := p.networkOf(f.Remote.Address); ok && !f.Network.Contains(f.Remote.Address) {
		for _, prefix := range n.Prefixes() {
			if prefix.Contains(f.Remote.Address) {
				f.Network = prefix
			}
		}
	}
}
