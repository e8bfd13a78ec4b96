package diagnose

import (
	"context"
	"net"
	"net/netip"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/diagnose/trace"
)

// traceRequest is one `stellar trace`. It finds out what the arguments mean, and then has a tracing inspect the path.
type traceRequest struct {
	b           *Backend
	p           *parts
	names       nameTable
	from        argument
	port        uint16 // the destination's TCP port; 0 if none is tested
	probe, ipv6 bool
	// ownHost is the address at which the source reaches its own host, if the trace follows the name for that host.
	ownHost netip.Addr
}

// Trace implements server.Tracer.
func (b *Backend) Trace(ctx context.Context, s api.TraceSpec) (api.Trace, error) {
	p, err := b.parts()
	if err != nil {
		return api.Trace{}, err
	}
	names := b.nameTable(ctx, p)
	r := traceRequest{b: b, p: p, names: names, from: names.sourceArgument(s.From), probe: s.Probe, ipv6: s.IPv6}
	t, err := r.traceArgument(ctx, s.To)
	return names.withStandIn(r.from, t, err)
}

// traceArgument traces the path to a destination of the form NAME, NAME:PORT or NODE:PORT.
func (r traceRequest) traceArgument(ctx context.Context, typed string) (api.Trace, error) {
	host, port, err := net.SplitHostPort(typed)
	if err != nil { // It has no port, or is a plain IPv6 address.
		return r.traceName(ctx, typed)
	}
	node, isNode := r.p.nodeCalled(r.names, host)
	if isNode && !r.names.isClient(r.from.name) && !r.b.meansProgramOfHost(ctx, r.p, node, host, port) {
		t, err := r.tracePort(ctx, node, port)
		return t, r.explainOutside(argument{}, t, err)
	}
	if r.port, err = parseTCPPort(port); err != nil {
		return api.Trace{}, err
	}
	return r.traceName(ctx, host)
}

// traceName traces the path to a name or an address. If the name means no container that the source could reach, it looks
// for a better explanation than "not found".
func (r traceRequest) traceName(ctx context.Context, typed string) (api.Trace, error) {
	name, dnsName := r.names.withoutNodeDomain(typed), typed
	if name != typed {
		dnsName = nodeDomainName(name)
	}
	to := r.names.destinationArgument(r.p.overrideTarget(r.names, name), r.from)
	if err := refuseSharedNamespace(r.from, to); err != nil {
		return api.Trace{}, err
	}
	t, err := r.traceTo(ctx, to.name)
	if err == nil || isNotFound(err) {
		t, err = r.withUnroutedApp(r.b.node.UnroutedApps(), name, t, err)
		t, err = r.followResolver(ctx, dnsName, t, err)
	}
	if isNotFound(err) {
		if stopped, ok := r.traceToStopped(name); ok {
			return stopped, nil
		}
	}
	return r.names.withStandIn(to, t, r.explainOutside(to, t, err))
}

// traceTo traces the path to the container, node or address that the name table has for a name.
func (r traceRequest) traceTo(ctx context.Context, name string) (api.Trace, error) {
	ipv6, err := usesIPv6(r.ipv6, r.from.name, name)
	if err != nil {
		return api.Trace{}, err
	}
	if ipv6 && !r.p.prefix().IsValid() {
		return api.Trace{}, errIPv6Off
	}
	if t, isPlain := r.names.tracePlain(r.from, name); isPlain {
		return t, nil
	}
	if r.from.err != nil {
		return api.Trace{}, r.from.err
	}
	from, to, err := r.findEnds(ctx, name)
	if err != nil {
		return api.Trace{}, r.b.explainDetached(ctx, r.p, name, err)
	}
	if down := unavailableServices(to, from); len(down) > 0 {
		return trace.Unavailable(from.shown(), to.shown(), down...), nil
	}
	if err := r.checkEnds(from, to, name); err != nil {
		return api.Trace{}, err
	}
	w := tracing{b: r.b, p: r.p, from: from, to: to, port: r.port}
	t, err := w.tracePath(ctx, ipv6, r.probe)
	if err != nil {
		return api.Trace{}, err
	}
	t = w.withIsolationFix(ctx, r.names, t, from, to)
	t = w.withOtherLAN(ctx, t)
	t = w.withExternal(ctx, t)
	return trace.WithServices(t, from.service, to.service), nil
}

// findEnds looks up the destination as the source sees it. Of a container in several networks, it chooses the endpoint
// that faces the other container.
func (r traceRequest) findEnds(ctx context.Context, name string) (from, to traceEnd, err error) {
	names, err := r.b.forTarget(r.names.seenFrom(r.from.entry), r.p, name)
	if err != nil {
		return from, to, err
	}
	destination, err := names.findWithServices(name)
	if err != nil {
		return from, to, err
	}
	source, destination := names.pair(r.from.entry, destination)
	from, err = r.b.traceEndOf(ctx, r.p, r.from.name, source)
	if err != nil {
		return from, to, err
	}
	to, err = r.b.traceEndOf(ctx, r.p, name, destination)
	if err != nil {
		return from, to, err
	}
	if to.Kind == api.TraceOutside && to.Address == r.ownHost { // The cluster does not know the gateways of Docker's bridges.
		to = from.hostAt(to.Address)
	}
	from.service, to.service = r.names.serviceOf(source), r.names.serviceOf(destination)
	return from, to, nil
}

// checkEnds returns an error if there can be no path from the source to the destination, which has the given name.
func (r traceRequest) checkEnds(from, to traceEnd, name string) error {
	hasSameID := from.Container != "" && from.Namespace == to.Namespace && from.Container == to.Container
	switch {
	case from.Kind == api.TraceOutside && to.Kind != api.TraceContainer:
		const message = "cannot trace from %s, which is outside the cluster: the destination must be a container"
		return api.Errorf(api.CodeInvalid, message, from.Address).
			WithHint("`stellar trace " + name + " " + r.from.name + "` shows both directions")
	case from.Kind == api.TraceOutside && r.probe:
		return api.Errorf(api.CodeInvalid, "cannot send probes from %s, which is outside the cluster", from.Address).
			WithHint("trace without --probe")
	case from.TraceEnd == to.TraceEnd, hasSameID && from.nodeID == to.nodeID:
		return api.Errorf(api.CodeInvalid, "source and destination are both %s", from)
	}
	return nil
}
