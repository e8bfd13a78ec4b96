package diagnose

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/network/reach"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

const (
	// sideTimeout is how long one node may take for its part, without a probe. It gets a fifth of
	// the caller's time if that is more.
	sideTimeout = 10 * time.Second
	// knockTimeout is how long a node that did not answer may take to refuse a connection.
	knockTimeout = time.Second
)

// Trace implements server.Tracer.
func (b *Backend) Trace(ctx context.Context, s api.TraceSpec) (api.Trace, error) {
	p, err := b.parts()
	if err != nil {
		return api.Trace{}, err
	}
	if node, port, ok := splitPort(s.To); ok {
		return b.tracePort(ctx, p, s.From, node, port)
	}
	ipv6, err := usesIPv6(s.IPv6, s.From, s.To)
	if err != nil {
		return api.Trace{}, err
	}
	if ipv6 && !p.prefix().IsValid() {
		return api.Trace{}, errIPv6Off
	}
	from, to, err := b.traceEnds(ctx, b.directory(ctx, p), p, s)
	if err != nil {
		return api.Trace{}, err
	}
	switch {
	case from.Kind == api.TraceOutside && to.Kind != api.TraceContainer:
		return api.Trace{}, api.Errorf(api.CodeInvalid, "cannot trace from %s, which is outside the cluster: the destination must be a container", from.Address).
			WithHint("`stellar trace " + s.To + " " + s.From + "` shows both directions")
	case from.Kind == api.TraceOutside && s.Probe:
		return api.Trace{}, api.Errorf(api.CodeInvalid, "cannot send probes from %s, which is outside the cluster", from.Address).
			WithHint("trace without --probe")
	case from.TraceEnd == to.TraceEnd, from.Container != "" && from.id == to.id && from.Namespace == to.Namespace && from.Container == to.Container:
		return api.Trace{}, api.Errorf(api.CodeInvalid, "source and destination are both %s", from)
	}
	for _, end := range []traceEnd{from, to} {
		if !end.Address.IsValid() {
			return trace.NoAddress(from.TraceEnd, to.TraceEnd, end.TraceEnd, trace.Endpoint{State: end.state, Reason: end.reason, RejectCode: end.rejectCode}), nil
		}
	}
	w := tracing{b: b, p: p, from: from, to: to}
	if err := w.checkClientEnds(ipv6, s.Probe); err != nil {
		return api.Trace{}, err
	}
	if ipv6 {
		if err := w.useIPv6(); err != nil {
			return api.Trace{}, err
		}
	} else {
		p.View(w.placeHosts)
	}
	if from.Kind == api.TraceOutside {
		return w.inbound(ctx)
	}
	return w.run(ctx, s.Probe)
}

// tracing is one trace.
type tracing struct {
	b        *Backend
	p        *parts
	from, to traceEnd
}

// placeHosts gives hosts the addresses that they have towards the other end: through a tunnel, those
// in their subnets.
func (w *tracing) placeHosts(s *ipam.State) {
	if w.from.id == "" || w.to.id == "" || !slices.ContainsFunc(routes.PeersOf(s, w.from.id), func(r routes.Peer) bool { return r.Node == w.to.Node && byTunnel(r.Path) }) {
		return
	}
	if a := reach.SubnetAddress(s, w.to.id); w.to.Kind == api.TraceHost && w.to.byName && a.IsValid() {
		w.to.Address = a
	}
	if _, inside := s.SubnetOf(w.to.Address); inside && w.from.Kind == api.TraceHost {
		w.from.Address = cmp.Or(reach.SubnetAddress(s, w.from.id), w.from.Address)
	}
}

// specs are the questions to the two nodes.
func (w *tracing) specs() (here, there api.TraceSideSpec) {
	here = api.TraceSideSpec{Local: w.from.TraceEnd, Remote: w.to.TraceEnd}
	there = api.TraceSideSpec{Local: w.to.TraceEnd, Remote: w.from.TraceEnd, Answering: true}
	if w.to.Node != w.from.Node {
		here.NextHop, there.NextHop = w.to.ip, w.from.ip
		if w.to.Address.Is4() && !w.p.isClusterAddress(w.to.Address) {
			// Outside the network a container is seen under its host's address.
			there.Remote = api.TraceEnd{Kind: api.TraceHost, Node: w.from.Node, Address: w.from.ip}
		}
	}
	return here, there
}

func (w *tracing) run(ctx context.Context, probe bool) (api.Trace, error) {
	askHere, askThere := w.specs()
	here, err := w.ask(ctx, w.from, askHere)
	if err != nil {
		return api.Trace{}, err
	}
	var there *api.TraceSide
	var silent *trace.Silence
	if w.to.Kind != api.TraceOutside {
		askThere.ArrivalMAC = here.NextHopMAC
		side, err := w.ask(ctx, w.to, askThere)
		if err != nil {
			silent = w.silence(ctx, err)
		} else {
			there, askHere.ArrivalMAC = &side, side.NextHopMAC
		}
	}
	// Once more: to ask the other node the kernel had to look for it.
	if !trace.ByTunnel(here) {
		if here, err = w.ask(ctx, w.from, askHere); err != nil {
			return api.Trace{}, err
		}
	}
	if probe {
		if here, there, err = w.probe(ctx, here, there, askHere, askThere); err != nil {
			return api.Trace{}, err
		}
	}
	t := trace.Join(w.from.shown(), w.to.shown(), &here, there, silent)
	if t.Cause != nil || there == nil || w.from.Kind != api.TraceContainer || w.to.Kind != api.TraceContainer || w.from.id == w.to.id {
		return t, nil
	}
	askHere.Handshake = true
	side, err := w.ask(ctx, w.from, askHere)
	return trace.WithHandshake(t, side), err
}

// inbound traces a connection from outside the cluster, from the container's node on.
func (w *tracing) inbound(ctx context.Context) (api.Trace, error) {
	there, err := w.ask(ctx, w.to, api.TraceSideSpec{Local: w.to.TraceEnd, Remote: w.from.TraceEnd, Answering: true})
	if err != nil {
		return api.Trace{}, err
	}
	t := trace.Join(w.from.TraceEnd, w.to.TraceEnd, &api.TraceSide{}, &there, nil)
	w.mentionPort(ctx, &t)
	return t, nil
}

// probe has packets sent and looks at the counters before and after.
func (w *tracing) probe(ctx context.Context, here api.TraceSide, there *api.TraceSide, askHere, askThere api.TraceSideSpec) (api.TraceSide, *api.TraceSide, error) {
	first := [2][]api.TraceCounter{here.Counters}
	var second [2][]api.TraceCounter
	askHere.Probe = true
	after, err := w.ask(ctx, w.from, askHere)
	if err != nil {
		return here, there, err
	}
	first[1] = after.Counters
	if there != nil {
		second[0] = there.Counters
		if again, err := w.ask(ctx, w.to, askThere); err == nil {
			second[1] = again.Counters
		}
	}
	if after.Probe != nil && after.Probe.Received == 0 {
		after.Probe.Vanished = trace.Vanished(after.Probe.Sent, first, second)
	}
	return after, there, nil
}

// ask gets the part of the node that an end is on.
func (w *tracing) ask(ctx context.Context, end traceEnd, s api.TraceSideSpec) (api.TraceSide, error) {
	if end.id == w.b.id.ID {
		return w.b.TraceSide(ctx, s)
	}
	c, err := w.p.Relay(ctx, end.id, end.hostPort)
	if err != nil {
		return api.TraceSide{}, err
	}
	if !s.Probe {
		var cancel context.CancelFunc
		deadline, _ := ctx.Deadline() // zero without one
		ctx, cancel = context.WithTimeout(ctx, max(sideTimeout, time.Until(deadline)/5))
		defer cancel()
	}
	return c.TraceSide(ctx, s)
}

// silence says why the far node has not told its part. A host that refuses the
// connection, or takes it and lets it wait, is there; its agent does not work.
func (w *tracing) silence(ctx context.Context, cause error) *trace.Silence {
	s := &trace.Silence{Text: cause.Error()}
	if !isSilence(cause) {
		return s
	}
	s.NoAnswer = true
	at := w.b.dialAddressOf(w.p, w.to.id)
	if !at.IsValid() {
		// Without a leader, the server that passes calls on may be what is missing.
		probed := w.p.Monitored().Refresh(ctx, func(q monitor.Peer) bool { return q.Name == w.to.Node })
		s.Text, s.Dead = noConnection, probed.Of(w.to.id).State == monitor.Alive && w.b.hasLeader(ctx)
		return s
	}
	ctx, cancel := context.WithTimeout(ctx, knockTimeout)
	defer cancel()
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", at.String())
	if err == nil {
		conn.Close()
		s.Dead, s.Text = true, "it accepts the connection but does not respond"
		return s
	}
	if errors.Is(err, syscall.ECONNREFUSED) {
		s.Dead, s.Text = true, "connection refused at "+at.String()
	}
	return s
}

func (b *Backend) hasLeader(ctx context.Context) bool {
	status, err := b.node.Status(ctx)
	c, ok := status.Check(api.CheckLeader)
	return err == nil && ok && c.State == api.OK
}

// TraceSide implements server.Tracer.
func (b *Backend) TraceSide(ctx context.Context, s api.TraceSideSpec) (api.TraceSide, error) {
	p, err := b.parts()
	if err != nil {
		return api.TraceSide{}, err
	}
	prefix, ipv6 := p.prefix(), s.Local.Address.Is6()
	if ipv6 {
		s.Local, s.Remote = unmapped(prefix, s.Local), unmapped(prefix, s.Remote)
		if problem := p.lacksIPv6(prefix, s.Local); problem.Code != "" {
			return trace.NoIPv6(b.id.Name, s.Local, problem), nil
		}
	}
	if s.Handshake {
		network, _ := p.networkOf(s.Local.Address)
		return b.handshake(ctx, p, s.Remote.Node, network.Name, ipv6).Side(), nil
	}
	f := b.sideFacts(p, s)
	local, remote := s.Local.Address, s.Remote.Address
	if f.Switched && f.Lease.IsValid() { // within a bridge of Docker, names resolve to Docker's addresses
		local, remote = f.Local.Address, f.Remote.Address
	}
	f.FastPath = s.Remote.Kind == api.TraceContainer && p.Net.OnFastPath(local, remote, ipv6)
	if f.PeerSubnet.IsValid() && !ipv6 {
		f.Tunnel, f.Router = p.wayTo(ctx, s.Remote.Node, b.id.Name)
		if f.Router.IsValid() {
			f.NextHop = f.Router
		}
	}
	place := trace.Place{NS: -1, ArrivalMAC: s.ArrivalMAC}
	b.placeClients(ctx, p, f, &place)
	closeNS := b.place(p, f, &place)
	defer closeNS()
	if f.Switched || f.SameNode && s.Remote.Kind == api.TraceContainer {
		if e, ok := p.endpointAt(s.Remote.Address); ok {
			place.RemoteIfname, place.RemoteMAC = e.HostIfname, e.MAC
		}
	}
	if ipv6 {
		b.traceIPv6(ctx, p, prefix, f)
	}
	if err := trace.Collect(ctx, f, place); err != nil {
		return api.TraceSide{}, err
	}
	var probe *api.TraceProbe
	if s.Probe {
		if probe, err = p.sendProbe(ctx, f, place); err != nil {
			return api.TraceSide{}, err
		}
	}
	counters := trace.Counters(f, place) // before the query changes them
	queryDNS(ctx, f, place, s.Probe)
	side := trace.Side(f)
	side.Counters, side.Probe = counters, probe
	return *side, nil
}

// sideFacts returns what the cluster's state says about a side.
func (b *Backend) sideFacts(p *parts, s api.TraceSideSpec) *trace.Facts {
	f := &trace.Facts{
		Node: b.id.Name, Local: s.Local, Remote: s.Remote, Answering: s.Answering, NextHop: s.NextHop,
		Network: p.Network.Prefix, Subnet: p.Subnet.Prefix, Gateway: p.Gateway(), DNS: p.dnsServer(), Masquerade: b.cfg.Masquerade, BridgeName: b.cfg.Bridge,
		SameNode: s.Remote.Kind != api.TraceOutside && s.Remote.Node == b.id.Name,
	}
	b.attached(p, f)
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

// wayTo returns the tunnel or the router by which a node is reached, and what is wrong with
// that; zero: it is reached by a link.
func (p *parts) wayTo(ctx context.Context, node, self string) (t trace.Tunnel, router netip.Addr) {
	w := p.Routes.Wants()
	probed := p.Monitored().Refresh(ctx, func(q monitor.Peer) bool { return q.Name == node && byTunnel(routes.Path(q.Path)) })
	peer := probed.ByName(node)
	t.Relay, t.RTT = peer.Relay, peer.RTT
	for _, f := range p.Ways.Findings(w.Peers, probed) {
		if t.Wrong.Code == "" && (f.Subject == node || peer.RelayDown && f.Subject == peer.Relay || f.Subject == self || f.Subject == w.Router.String()) {
			t.Wrong = f
		}
	}
	i := slices.IndexFunc(w.Peers, func(q routes.Peer) bool { return q.Node == node && !q.Quarantined })
	switch {
	case i < 0 || w.Peers[i].Path == routes.Direct && w.Peers[i].SameLAN:
		return trace.Tunnel{}, router
	case w.Peers[i].Path == routes.Router:
		return t, w.Router
	case w.Peers[i].Path == routes.Tunnel || w.Peers[i].Path == routes.Relay:
		t.Device = w.Tunnel.Device
	}
	return t, router
}

// place finds the local container and enters it. The caller calls the result.
func (b *Backend) place(p *parts, f *trace.Facts, place *trace.Place) (done func()) {
	done = func() {}
	if f.Local.Kind != api.TraceContainer || f.Client != nil {
		return done
	}
	e, ok := p.endpointAt(f.Local.Address)
	if !ok {
		f.GuestErr = "no endpoint of this node has " + f.Local.Address.String()
		return done
	}
	f.Local.Namespace, f.Local.Container = e.Key.Namespace, e.Key.ID
	f.Endpoint = trace.Endpoint{Known: true, Up: isUp(e), State: string(e.State), Reason: e.Reason, RejectCode: e.RejectCode, Name: e.Name}
	place.Ifname, place.HostIfname, place.MAC = e.Ifname, e.HostIfname, e.MAC
	f.Bound = f.Answering
	if all := p.siblingsOf(e); len(all) > 1 {
		for _, o := range all {
			f.Endpoint.Interfaces = append(f.Endpoint.Interfaces, o.Ifname)
		}
		f.Endpoint.Network, f.Bound = e.Network, f.Bound || !p.sendsUnbound(e, all, f.Remote.Address)
	}
	if e.PID <= 0 {
		f.GuestErr = "the container has no running process"
		return done
	}
	ns, err := p.Net.OpenPID(e.PID, time.Time{})
	if err != nil {
		f.GuestErr = err.Error()
		return done
	}
	place.NS, place.PID = ns.FD(), e.PID
	return func() { ns.Close() }
}
