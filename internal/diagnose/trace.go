package diagnose

import (
	"cmp"
	"context"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/linux/probe"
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
	d := b.directory(ctx, p)
	d.preferred = b.id.ID
	from := d.sourceEnd(s.From)
	s.From = from.traced
	var port uint16
	if host, portText, ok := splitPort(s.To); ok {
		if node, ok := p.nodeCalled(d, host); ok && !d.isClient(s.From) && !b.meansProgramOfHost(ctx, p, node, host, portText) {
			t, err := b.tracePort(ctx, p, d, s.From, node, portText)
			to := typedEnd{at: place{name: node}}
			return d.withStandIn(from, t, cmp.Or(d.refuseOutside(from, to, 0, t, err, p.serves), p.explainOutsider(d, err, s.From)))
		}
		if port, err = parseTCPPort(portText); err != nil {
			return api.Trace{}, err
		}
		s.To = host
	}
	t, err := b.traceName(ctx, p, d, s, from, port)
	return d.withStandIn(from, t, err)
}

// traceName traces the path to the name or address in s.To, which has no port.
func (b *Backend) traceName(ctx context.Context, p *parts, d directory, s api.TraceSpec, from typedEnd, port uint16) (api.Trace, error) {
	resolved := s // what the source's resolver is asked for
	s.To = d.withoutNodeDomain(s.To)
	if s.To != resolved.To {
		resolved.To = nodeDomainName(s.To)
	}
	to := d.destinationEnd(p.overrideTarget(d, s.To), from)
	if err := refuseSharedNamespace(from, to); err != nil {
		return api.Trace{}, err
	}
	traced := s
	traced.To = to.traced
	t, err := b.traceTo(ctx, p, d, traced, port)
	t, err = d.withUnroutedApp(b.node.UnroutedApps(), s, t, err)
	t, err = b.followResolver(ctx, p, d, resolved, port, t, err)
	t, err = d.withStoppedDestination(s, t, err)
	err = cmp.Or(d.refuseOutside(from, to, port, t, err, p.serves), p.explainOutsider(d, err, s.From, traced.To))
	return d.withStandIn(to, t, err)
}

// traceTo traces the path to the container, node or address that the directory has for s.To, which has no port.
func (b *Backend) traceTo(ctx context.Context, p *parts, d directory, s api.TraceSpec, port uint16) (api.Trace, error) {
	s.To = p.overrideTarget(d, s.To)
	ipv6, err := usesIPv6(s.IPv6, s.From, s.To)
	if err != nil {
		return api.Trace{}, err
	}
	if ipv6 && !p.prefix().IsValid() {
		return api.Trace{}, errIPv6Off
	}
	if t, ok := d.tracePlain(s.From, s.To); ok {
		return t, nil
	}
	from, to, err := b.traceEnds(ctx, d, p, s)
	if err != nil {
		return api.Trace{}, b.explainDetached(ctx, p, s.To, err)
	}
	if down := unavailableServices(to, from); len(down) > 0 {
		return trace.Unavailable(from.shown(), to.shown(), down...), nil
	}
	w := tracing{b: b, p: p, from: from, to: to, port: port}
	t, err := w.tracePath(ctx, s, ipv6)
	if err != nil {
		return api.Trace{}, err
	}
	t = w.withIsolationFix(ctx, d, t, from, to)
	t = w.withOtherLAN(ctx, t)
	t = w.withExternal(ctx, t)
	return trace.WithServices(t, from.service, to.service), nil
}

// tracePath inspects the path between the two ends, or refuses ends that cannot have one.
func (w *tracing) tracePath(ctx context.Context, s api.TraceSpec, ipv6 bool) (api.Trace, error) {
	from, to := w.from, w.to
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
	if err := w.checkClientEnds(ipv6, s.Probe); err != nil {
		return api.Trace{}, err
	}
	if ipv6 {
		if err := w.useIPv6(); err != nil {
			return api.Trace{}, err
		}
	} else {
		w.p.View(w.placeHosts)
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
	port     uint16 // the destination's TCP port; 0: none is tested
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
	here = api.TraceSideSpec{Local: w.from.TraceEnd, Remote: w.to.TraceEnd, Port: w.port}
	there = api.TraceSideSpec{Local: w.to.TraceEnd, Remote: w.from.TraceEnd, Answering: true, Port: w.port}
	if w.to.Node != w.from.Node {
		here.NextHop, there.NextHop = w.to.ip, w.from.ip
		if w.to.Address.Is4() && !w.p.isClusterAddress(w.to.Address) {
			// Outside the network a container is seen under its host's address.
			there.Remote = api.TraceEnd{Kind: api.TraceHost, Node: w.from.Node, Address: w.from.ip}
		}
	}
	return here, there
}

// sourceHost returns the source's host, with the address that it has towards the destination.
func (w *tracing) sourceHost() api.TraceEnd {
	ofHost := *w
	ofHost.from.TraceEnd = api.TraceEnd{Kind: api.TraceHost, Node: w.from.Node, Address: w.from.ip}
	w.p.View(ofHost.placeHosts)
	return ofHost.from.TraceEnd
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
		// The destination's node recognises a container in the tunnel, even behind its host's address.
		if here.Masqueraded && w.to.Node != w.from.Node && !trace.ByTunnel(here) {
			askThere.Remote = w.sourceHost()
		}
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
	here = w.withExitNode(ctx, here, askHere)
	t := trace.Join(w.from.shown(), w.to.shown(), &here, there, silent)
	if t.Cause != nil || there == nil || w.from.Kind != api.TraceContainer || w.to.Kind != api.TraceContainer || w.from.id == w.to.id {
		return w.withConnection(ctx, t, there), nil
	}
	askHere.Handshake = true
	side, err := w.ask(ctx, w.from, askHere)
	if err != nil {
		return api.Trace{}, err
	}
	return w.withConnection(ctx, trace.WithHandshake(t, side), there), nil
}

// inbound traces a connection from outside the cluster, from the container's node on.
func (w *tracing) inbound(ctx context.Context) (api.Trace, error) {
	there, err := w.ask(ctx, w.to, api.TraceSideSpec{Local: w.to.TraceEnd, Remote: w.from.TraceEnd, Answering: true, Port: w.port})
	if err != nil {
		return api.Trace{}, err
	}
	var here api.TraceSide
	if w.to.id != w.b.id.ID { // The source may be one of this node's Docker containers, which only this node can refuse.
		refusal, err := w.p.guestRefusal(w.from.Address, w.to.Address)
		if err != nil {
			return api.Trace{}, err
		}
		here.Leave = trace.Admission(w.b.id.Name, w.from.TraceEnd, refusal)
	}
	t := trace.Join(w.from.TraceEnd, w.to.TraceEnd, &here, &there, nil)
	w.mentionPort(ctx, &t)
	return w.withConnection(ctx, t, &there), nil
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
	switch result := probe.Host().Send(ctx, probe.TCP{Target: at, Timeout: knockTimeout}); result.Outcome {
	case probe.Answered:
		s.Dead, s.Text = true, "it accepts the connection but does not respond"
	case probe.Refused:
		s.Dead, s.Text = true, "connection refused at "+at.String()
	default:
	}
	return s
}

func (b *Backend) hasLeader(ctx context.Context) bool {
	status, err := b.node.Status(ctx)
	c, ok := status.Check(api.CheckLeader)
	return err == nil && ok && c.State == api.OK
}
