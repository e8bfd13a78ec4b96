package diagnose

import (
	"cmp"
	"context"
	"slices"
	"sync"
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
	// sideTimeout is how long a node may take for its hops if it sends no probes. It gets a fifth of the caller's time if
	// that is more.
	sideTimeout = 10 * time.Second
	// refusalTimeout is how long a node whose agent did not answer may take to refuse a connection.
	refusalTimeout = time.Second
)

// tracing inspects the path between a source and a destination. It asks both nodes for their hops, and joins those.
type tracing struct {
	b        *Backend
	p        *parts
	from, to traceEnd
	port     uint16 // the destination's TCP port; 0 if none is tested
}

// tracePath chooses the addresses of the source and the destination, and inspects the path between those.
func (w *tracing) tracePath(ctx context.Context, ipv6, withProbes bool) (api.Trace, error) {
	for _, end := range []traceEnd{w.from, w.to} {
		if !end.Address.IsValid() {
			return trace.NoAddress(w.from.TraceEnd, w.to.TraceEnd, end.TraceEnd, end.endpoint), nil
		}
	}
	if err := w.checkClientEnds(ipv6, withProbes); err != nil {
		return api.Trace{}, err
	}
	if !ipv6 {
		w.p.View(w.useTunnelAddresses)
	} else if err := w.useIPv6(); err != nil {
		return api.Trace{}, err
	}
	if w.from.Kind == api.TraceOutside {
		return w.traceFromOutside(ctx)
	}
	return w.traceFromCluster(ctx, withProbes)
}

// useTunnelAddresses gives hosts their addresses in their subnets if a tunnel joins the two nodes.
func (w *tracing) useTunnelAddresses(s *ipam.State) {
	isTunnel := func(r routes.Peer) bool { return r.Node == w.to.Node && byTunnel(r.Path) }
	if w.from.nodeID == "" || w.to.nodeID == "" || !slices.ContainsFunc(routes.PeersOf(s, w.from.nodeID), isTunnel) {
		return
	}
	if w.to.Kind == api.TraceHost && w.to.byName {
		w.to.Address = cmp.Or(reach.SubnetAddress(s, w.to.nodeID), w.to.Address)
	}
	if _, inside := s.SubnetOf(w.to.Address); inside && w.from.Kind == api.TraceHost {
		w.from.Address = cmp.Or(reach.SubnetAddress(s, w.from.nodeID), w.from.Address)
	}
}

// specs returns the requests to the source's node and to the destination's node.
func (w *tracing) specs() (source, destination api.TraceSideSpec) {
	source = api.TraceSideSpec{Local: w.from.TraceEnd, Remote: w.to.TraceEnd, Port: w.port}
	destination = api.TraceSideSpec{Local: w.to.TraceEnd, Remote: w.from.TraceEnd, Answering: true, Port: w.port}
	if w.to.Node == w.from.Node {
		return source, destination
	}
	source.NextHop, destination.NextHop = w.to.nodeIP, w.from.nodeIP
	if w.to.Address.Is4() && !w.p.isClusterAddress(w.to.Address) { // Outside the cluster, a container has its host's address.
		destination.Remote = w.from.hostAt(w.from.nodeIP).TraceEnd
	}
	return source, destination
}

// sourceHost returns the source's host, with the address that it has towards the destination.
func (w *tracing) sourceHost() api.TraceEnd {
	fromHost := *w
	fromHost.from = w.from.hostAt(w.from.nodeIP)
	w.p.View(fromHost.useTunnelAddresses)
	return fromHost.from.TraceEnd
}

// sides holds the requests to the two nodes of a path, and their answers.
type sides struct {
	sourceSpec, destinationSpec api.TraceSideSpec

	source      api.TraceSide
	destination *api.TraceSide // nil if the destination is outside the cluster, or if its node has not answered
	silence     *trace.Silence // why that node has not answered
}

// askBothSides asks the two nodes for their hops at the same time. It asks a node again only if the other node's answer
// may change its hops.
func (w *tracing) askBothSides(ctx context.Context) (s sides, err error) {
	s.sourceSpec, s.destinationSpec = w.specs()
	if w.to.Kind == api.TraceOutside {
		s.source, err = w.ask(ctx, w.from, s.sourceSpec)
		return s, err
	}
	var destination api.TraceSide
	var destinationErr error
	var asking sync.WaitGroup
	asking.Go(func() { destination, destinationErr = w.ask(ctx, w.to, s.destinationSpec) })
	s.source, err = w.ask(ctx, w.from, s.sourceSpec)
	asking.Wait()
	if err != nil {
		return s, err
	}

	s.destinationSpec.ArrivalMAC = s.source.NextHopMAC
	// In the tunnel, the destination's node recognises a container even behind its host's address.
	arrivesAsHost := s.source.Masqueraded && w.to.Node != w.from.Node && !trace.ByTunnel(s.source)
	if arrivesAsHost {
		s.destinationSpec.Remote = w.sourceHost()
	}
	if destinationErr == nil && (arrivesAsHost || trace.NeedsSecondLook(destination, s.source)) {
		destination, destinationErr = w.ask(ctx, w.to, s.destinationSpec)
	}
	if destinationErr == nil {
		s.destination, s.sourceSpec.ArrivalMAC = &destination, destination.NextHopMAC
	} else {
		s.silence = w.explainSilence(ctx, destinationErr)
	}
	// A failed call to the other node may have changed the source's neighbour table too.
	mayHaveChanged := destinationErr != nil || trace.NeedsSecondLook(s.source, destination)
	if mayHaveChanged && !trace.ByTunnel(s.source) {
		s.source, err = w.ask(ctx, w.from, s.sourceSpec)
	}
	return s, err
}

// traceFromCluster traces a connection from a container, a client or a host.
func (w *tracing) traceFromCluster(ctx context.Context, withProbes bool) (api.Trace, error) {
	s, err := w.askBothSides(ctx)
	if err == nil && withProbes {
		s.source, err = w.probe(ctx, s)
	}
	if err != nil {
		return api.Trace{}, err
	}
	source := w.withExitNode(ctx, s.source, s.sourceSpec)
	t := trace.Join(w.from.shown(), w.to.shown(), &source, s.destination, s.silence)
	joinsContainers := w.from.Kind == api.TraceContainer && w.to.Kind == api.TraceContainer
	isHealthy := t.Cause == nil && s.destination != nil
	crossesNodes := w.from.nodeID != w.to.nodeID
	if isHealthy && joinsContainers && crossesNodes {
		s.sourceSpec.Handshake = true
		side, err := w.ask(ctx, w.from, s.sourceSpec)
		if err != nil {
			return api.Trace{}, err
		}
		t = trace.WithHandshake(t, side)
	}
	return w.withConnection(ctx, t, s.destination), nil
}

// traceFromOutside traces a connection from outside the cluster, beginning at the container's node.
func (w *tracing) traceFromOutside(ctx context.Context) (api.Trace, error) {
	spec := api.TraceSideSpec{Local: w.to.TraceEnd, Remote: w.from.TraceEnd, Answering: true, Port: w.port}
	destination, err := w.ask(ctx, w.to, spec)
	if err != nil {
		return api.Trace{}, err
	}
	var source api.TraceSide
	if w.to.nodeID != w.b.id.ID { // The source may be one of this node's Docker containers, which only this node can refuse.
		refusal, err := w.p.guestRefusal(w.from.Address, w.to.Address)
		if err != nil {
			return api.Trace{}, err
		}
		source.Leave = trace.Admission(w.b.id.Name, w.from.TraceEnd, refusal)
	}
	t := trace.Join(w.from.TraceEnd, w.to.TraceEnd, &source, &destination, nil)
	w.mentionPort(ctx, &t)
	return w.withConnection(ctx, t, &destination), nil
}

// probe has the source send echo requests, and returns its new hops. If no request is answered, it compares the interface
// counters of both nodes with their earlier answers, to find where the packets were lost.
func (w *tracing) probe(ctx context.Context, before sides) (api.TraceSide, error) {
	spec := before.sourceSpec
	spec.Probe = true
	after, err := w.ask(ctx, w.from, spec)
	if err != nil || after.Probe == nil || after.Probe.Received > 0 {
		return after, err
	}
	var atDestination [2][]api.TraceCounter
	if before.destination != nil {
		again, _ := w.ask(ctx, w.to, before.destinationSpec) // Without its counters, only the source's count.
		atDestination = [2][]api.TraceCounter{before.destination.Counters, again.Counters}
	}
	atSource := [2][]api.TraceCounter{before.source.Counters, after.Counters}
	after.Probe.Vanished = trace.Vanished(after.Probe.Sent, atSource, atDestination)
	return after, nil
}

// ask sends a request to the node of the source or the destination.
func (w *tracing) ask(ctx context.Context, end traceEnd, s api.TraceSideSpec) (api.TraceSide, error) {
	if end.nodeID == w.b.id.ID {
		return w.b.TraceSide(ctx, s)
	}
	c, err := w.p.Relay(ctx, end.nodeID, end.nodeAddress)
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

// explainSilence says why the call to the destination's node has failed. If its host accepts or refuses a connection, the
// machine is up, and so its agent is at fault.
func (w *tracing) explainSilence(ctx context.Context, callErr error) *trace.Silence {
	s := &trace.Silence{Text: callErr.Error(), NoAnswer: isSilence(callErr)}
	if !s.NoAnswer {
		return s
	}
	address := w.b.dialAddressOf(w.p, w.to.nodeID)
	if !address.IsValid() {
		// Without a leader, the server that relays the call may be what is missing.
		probed := w.p.Monitored().Refresh(ctx, func(q monitor.Peer) bool { return q.Name == w.to.Node })
		s.Text, s.Dead = noConnection, probed.Of(w.to.nodeID).State == monitor.Alive && w.b.hasLeader(ctx)
		return s
	}
	switch probe.Host().Send(ctx, probe.TCP{Target: address, Timeout: refusalTimeout}).Outcome {
	case probe.Answered:
		s.Dead, s.Text = true, "it accepts the connection but does not respond"
	case probe.Refused:
		s.Dead, s.Text = true, "connection refused at "+address.String()
	default:
	}
	return s
}

func (b *Backend) hasLeader(ctx context.Context) bool {
	status, err := b.node.Status(ctx)
	c, ok := status.Check(api.CheckLeader)
	return err == nil && ok && c.State == api.OK
}
