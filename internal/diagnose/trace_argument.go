package diagnose

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/service/catalog"
	"stellar.io/stellar/internal/service/netmode"
	"stellar.io/stellar/ipam"
)

// This file handles the arguments of a trace that mean a container without an endpoint. A sidecar and a container in host
// mode still send and receive packets, so the trace follows a stand-in: the container or the host whose network namespace
// they use. For any other such container, the trace says why it has no endpoint.

// argument is the source or the destination as the user has typed it, and what it means.
type argument struct {
	typed   string
	name    string            // what the trace follows: typed, or the name of a stand-in
	standIn string            // says why name differs from typed; empty otherwise
	entry   entry             // what name means
	err     error             // why name has no entry
	outside netmode.Container // the container without an endpoint that typed means; zero if there is none
}

// seenFrom returns the table in which to look up the destination of a source.
func (t nameTable) seenFrom(source entry) nameTable {
	t.source = source
	return t
}

// sourceArgument resolves the source of a trace.
func (t nameTable) sourceArgument(typed string) argument {
	a, usesHost := t.resolveArgument(typed)
	if !usesHost {
		return a
	}
	const note = "%s uses the network of its host, so the trace starts at node %s; its resolver is not asked"
	return t.useStandIn(a, a.outside.Node, fmt.Sprintf(note, a.outside.Name, a.outside.Node))
}

// destinationArgument resolves the destination of a trace from the given source.
func (t nameTable) destinationArgument(typed string, source argument) argument {
	t = t.seenFrom(source.entry)
	a, usesHost := t.resolveArgument(typed)
	if usesHost {
		if s, exists := t.reports().ExternalFor(a.outside); exists && s.State != api.ExternalDetached {
			const note = "%s uses its host's network, so the trace goes to its external service %s"
			a = t.useStandIn(a, external.Namespace+"/"+s.Name, fmt.Sprintf(note, a.outside.Name, s.Name))
		}
	}
	if a.standIn != "" {
		a.standIn += "; clients must use a name of the latter"
	}
	return a
}

// resolveArgument looks up a name, and replaces a sidecar by its main container. usesHost is true for a running container
// that uses its host's network.
func (t nameTable) resolveArgument(typed string) (a argument, usesHost bool) {
	a = argument{typed: typed, name: typed}
	a.entry, a.err = t.findWithServices(typed)
	if s := a.entry.service; s != nil {
		a.outside, _ = t.reports().Containers.Find(s.Node, s.Container) // A service need not have a container.
	} else if isNotFound(a.err) {
		a.outside = t.nearestContainer(typed)
	}
	if !a.outside.Running {
		return a, false
	}
	main, found := t.reports().Main(a.outside)
	if found && !netmode.UsesHost(main) && netmode.IsSidecar(a.outside) {
		const note = "%s shares the network of %s, so the trace follows that container"
		a = t.useStandIn(a, main.Container, fmt.Sprintf(note, a.outside.Name, main.Name))
	}
	return a, found && netmode.UsesHost(main)
}

func (t nameTable) useStandIn(a argument, name, note string) argument {
	a.name, a.standIn = name, note
	a.entry, a.err = t.findWithServices(name)
	return a
}

// nearestContainer returns the reported container that a name most likely means, or the zero value.
func (t nameTable) nearestContainer(typed string) netmode.Container {
	named := prefer(t.containersNamed(typed),
		func(c netmode.Container) bool { return c.Running },
		func(c netmode.Container) bool { return c.Project != "" && c.Project == t.source.project },
		func(c netmode.Container) bool { return c.Local },
	)
	if len(named) == 0 {
		return netmode.Container{}
	}
	return named[0]
}

// containersNamed returns the reported containers with the typed name, service name or ID.
func (t nameTable) containersNamed(typed string) []netmode.Container {
	want := api.ParseEndpointRef(typed)
	return filter(t.reports().Containers, func(c netmode.Container) bool {
		if want.Container == "" || want.Namespace != "" && want.Namespace != c.Namespace {
			return false
		}
		return strings.EqualFold(want.Container, c.Service) || namesContainer(want.Container, c.Container, c.Name, "")
	})
}

// refuseSharedNamespace returns an error if a stand-in makes the source and the destination the same container.
func refuseSharedNamespace(from, to argument) error {
	hasStandIn := from.standIn != "" || to.standIn != ""
	hasSameID := from.entry.isContainer() && from.entry.ref.Container == to.entry.ref.Container
	isDetached := from.outside.Detached || to.outside.Detached
	if !hasStandIn || !hasSameID || from.entry.node != to.entry.node || isDetached {
		return nil
	}
	const message = "%.128s and %.128s share one network namespace, so there is no path to trace"
	return api.Errorf(api.CodeInvalid, message, from.typed, to.typed).WithHint("they reach each other at 127.0.0.1")
}

// withStandIn says in a trace that it has followed a stand-in. A sidecar that has lost its main container's network
// namespace is the cause, whatever the trace of that container has found.
func (t nameTable) withStandIn(a argument, traced api.Trace, err error) (api.Trace, error) {
	c := a.outside
	switch {
	case c.Detached && err != nil:
		return traced, t.reports().Detached(c).Refusal()
	case c.Detached:
		advice := t.reports().Detached(c)
		return trace.WithDetachedSidecar(traced, c, advice.Problem, advice.Fix), nil
	case a.standIn == "" || err != nil:
		return traced, err
	}
	traced = trace.WithStandIn(traced, c, a.standIn)
	for _, s := range t.services() {
		if s.Node == c.Node && s.Container == c.Container {
			// The path is the stand-in's, so a failed health check is only a warning.
			traced = trace.WithServices(traced, &s, nil)
		}
	}
	return traced, nil
}

// explainOutside takes the result of a trace, and returns the error to report. If the trace has missed an endpoint because
// the source or the destination is outside Stellar's networks, that error says how the container joins one.
func (r traceRequest) explainOutside(to argument, t api.Trace, err error) error {
	lacksEndpoint := err == nil && t.Cause != nil && t.Cause.Code == cause.Endpoint
	if !lacksEndpoint && !isNotFound(err) {
		return err
	}
	var ports external.Ports
	if r.port != 0 {
		ports = external.Ports{{Protocol: unix.IPPROTO_TCP, First: r.port, Last: r.port}}
	}
	if isMissing := err != nil && r.from.err != nil; isMissing || r.from.isKeptOutside() {
		return r.names.refuseOutside(r.from, to.entry, nil, err)
	}
	if isMissing := err != nil && to.err != nil; isMissing || to.isKeptOutside() {
		return r.names.refuseOutside(to, r.from.entry, ports, err)
	}
	return err
}

// isKeptOutside reports whether the argument is a running service that has no endpoint because of its network mode.
func (a argument) isKeptOutside() bool {
	isOutside := a.outside.Running && len(a.outside.Networks) == 0
	isServiceWithoutNetwork := a.entry.service != nil && len(a.entry.service.Networks) == 0
	return isOutside && isServiceWithoutNetwork && a.outside.NetworkMode != ""
}

// refuseOutside returns the advice for a container that needs a network with its peer, and the given ports. If the
// argument means no container at all, it returns notFound.
func (t nameTable) refuseOutside(a argument, peer entry, ports external.Ports, notFound error) error {
	if a.outside.Name != "" {
		need := netmode.Need{Name: a.typed, Ports: ports}
		for _, e := range slices.Backward(peer.alternatives()) {
			if t.serves(e.network, a.outside.Node) {
				need.Network = e.network
			}
		}
		return t.reports().Explain(a.outside, need).Refusal()
	}
	// The nodes report no container of ctr or nerdctl that has nothing to do with the cluster.
	want := api.ParseEndpointRef(a.name)
	for key, name := range t.localContainers {
		isInNamespace := want.Namespace == "" || want.Namespace == key.Namespace
		if isInNamespace && server.FitOf(want.Container, key.ID, name, "") >= server.FitName {
			const message = "the container %.128s on node %s is in no Stellar network"
			return api.Errorf(api.CodeNotFound, message, a.name, t.nodeName(t.localNode)).
				WithHint("create it again with the label stellar.io/network")
		}
	}
	return notFound
}

// serves is netmode.Serves for the current state.
func (p *parts) serves(network, node string) (yes bool) {
	p.View(func(s *ipam.State) { yes = netmode.Serves(s, network, node) })
	return yes
}

// traceToStopped returns the trace to a stopped Docker container of a Stellar network, if the name means one. A container
// that keeps crashing is stopped most of the time.
func (r traceRequest) traceToStopped(name string) (api.Trace, bool) {
	if !r.from.entry.isContainer() {
		return api.Trace{}, false
	}
	named := r.names.containersNamed(name)
	if len(named) != 1 || named[0].Running || len(named[0].Networks) == 0 {
		return api.Trace{}, false
	}
	return trace.ToStoppedContainer(r.sourceContainer(), named[0]), true
}

// withUnroutedApp corrects the result of a trace from a network with discovery to an app that has forgotten that network.
// err is nil, or says that the name was not found.
func (r traceRequest) withUnroutedApp(apps []catalog.UnroutedApp, name string, t api.Trace, err error) (api.Trace, error) {
	for _, app := range apps {
		if !r.from.entry.isContainer() || !r.from.entry.isInNetwork(app.Network) {
			continue
		}
		isTyped := name == app.Name || strings.EqualFold(name, app.Service)
		if err != nil && isTyped {
			to := api.TraceEnd{Kind: api.TraceContainer, Node: app.Node, Container: app.Name}
			t = api.Trace{From: r.sourceContainer(), To: to}
			return trace.WithUnroutedApp(t, app.Network, app.Problem(), app.Fix), nil
		}
		reached, isKnown := r.names.reports().Containers.Find(t.To.Node, t.To.Container)
		isApp := reached.Name == app.Name || isTyped && reached.Name == app.Main
		if err == nil && isKnown && isApp && reached.Node == app.Node {
			return trace.WithUnroutedApp(t, app.Network, app.Problem(), app.Fix), nil
		}
	}
	return t, err
}

// sourceContainer describes the source, which must be a container.
func (r traceRequest) sourceContainer() api.TraceEnd {
	e := r.from.entry
	return api.TraceEnd{
		Kind: api.TraceContainer, Node: r.names.nodeName(e.node),
		Namespace: e.ref.Namespace, Container: e.ref.Container, Address: e.address,
	}
}
