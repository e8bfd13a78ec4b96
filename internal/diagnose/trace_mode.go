package diagnose

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/service/netmode"
	"stellar.io/stellar/ipam"
)

// A sidecar and a container in host mode have no endpoint, and yet they send and receive packets. This file makes a trace
// follow the network namespace that such a container uses.

// typedEnd is a source or destination as the user has typed it.
type typedEnd struct {
	typed  string
	traced string // what the trace follows: typed, or the name of a stand-in
	// standIn says why traced differs from typed. It is empty otherwise.
	standIn string
	at      place             // the place of traced; zero if there is none
	outside netmode.Container // the container without an endpoint that typed means; zero if there is none
}

// sourceEnd resolves the source of a trace.
func (d directory) sourceEnd(typed string) typedEnd {
	return d.resolveEnd(typed, func(c netmode.Container) (traced, standIn string) {
		return c.Node, fmt.Sprintf("%s uses the network of its host, so the trace starts at node %s; its resolver is not asked", c.Name, c.Node)
	})
}

// destinationEnd resolves the destination of a trace from the given source.
func (d directory) destinationEnd(typed string, source typedEnd) typedEnd {
	d.asker = source.at
	end := d.resolveEnd(typed, func(c netmode.Container) (traced, standIn string) {
		s, exists := d.modes().ExternalFor(c)
		if !exists || s.State == api.ExternalDetached {
			return typed, ""
		}
		return external.Namespace + "/" + s.Name, fmt.Sprintf("%s uses its host's network, so the trace goes to its external service %s", c.Name, s.Name)
	})
	if end.standIn != "" {
		end.standIn += "; clients must use a name of the latter"
	}
	return end
}

// resolveEnd replaces a sidecar by its main container. It calls inHostMode for a container that uses its host's network.
func (d directory) resolveEnd(typed string, inHostMode func(netmode.Container) (traced, standIn string)) typedEnd {
	end := typedEnd{typed: typed, traced: typed}
	end.at, end.outside = d.findOutside(typed)
	if !end.outside.Running {
		return end
	}
	switch main, found := d.modes().Main(end.outside); {
	case !found:
		return end
	case netmode.UsesHost(main):
		end.traced, end.standIn = inHostMode(end.outside)
	case netmode.IsSidecar(end.outside):
		end.traced, end.standIn = main.Container, fmt.Sprintf("%s shares the network of %s, so the trace follows that container", end.outside.Name, main.Name)
	}
	end.at, _ = d.findWithServices(end.traced) // The trace itself reports a missing place.
	return end
}

// findOutside returns the place of a name, and the container without an endpoint that the name means. Either may be zero.
func (d directory) findOutside(typed string) (place, netmode.Container) {
	at, err := d.findWithServices(typed)
	if err == nil && at.service != nil {
		c, _ := d.containers().Find(at.service.Node, at.service.Container) // A service need not have a container.
		return at, c
	}
	if !isNotFound(err) {
		return at, netmode.Container{}
	}
	named := d.containersNamed(typed)
	isRunning := func(c netmode.Container) bool { return c.Running }
	isRelated := func(c netmode.Container) bool { return c.Project != "" && c.Project == d.asker.project }
	isLocal := func(c netmode.Container) bool { return c.Local }
	for _, keep := range []func(netmode.Container) bool{isRunning, isRelated, isLocal} {
		if slices.ContainsFunc(named, keep) {
			named = filter(named, keep)
		}
	}
	if len(named) == 0 {
		return at, netmode.Container{}
	}
	return at, named[0]
}

// isMissing reports whether the trace has found no node, address, endpoint or service for the end.
func (e typedEnd) isMissing() bool { return e.at.name == "" }

// isKeptOutside reports whether the end is a running service that has no endpoint because of its network mode.
func (e typedEnd) isKeptOutside() bool {
	isOutside := e.outside.Running && len(e.outside.Networks) == 0
	isServiceWithoutNetwork := e.at.service != nil && len(e.at.service.Networks) == 0
	return isOutside && isServiceWithoutNetwork && e.outside.NetworkMode != ""
}

// refuseOutside returns the error for the first end that is a container outside Stellar's networks, or nil. t and err are the
// result of the trace, which blames such a container for its missing endpoint. serves is netmode.Serves.
func (d directory) refuseOutside(from, to typedEnd, port uint16, t api.Trace, err error, serves func(network, node string) bool) error {
	lacksEndpoint := err == nil && t.Cause != nil && t.Cause.Code == cause.Endpoint
	if !lacksEndpoint && !isNotFound(err) {
		return nil
	}
	for i, end := range []typedEnd{from, to} {
		if isUnknown := end.isMissing() && err != nil; !isUnknown && !end.isKeptOutside() {
			continue
		}
		if end.outside.Name == "" {
			return nil // The error is about the first end that is missing.
		}
		need, other := netmode.Need{Name: end.typed}, to
		if isDestination := i == 1; isDestination {
			need.Ports, other = tcpPorts(port), from
		}
		for _, e := range slices.Backward(other.at.alternatives()) {
			if serves(e.network, end.outside.Node) {
				need.Network = e.network
			}
		}
		return d.modes().Explain(end.outside, need).Refusal()
	}
	return nil
}

func tcpPorts(port uint16) external.Ports {
	if port == 0 {
		return nil
	}
	return external.Ports{{Protocol: unix.IPPROTO_TCP, First: port, Last: port}}
}

// serves is netmode.Serves for the current state.
func (p *parts) serves(network, node string) (yes bool) {
	p.View(func(s *ipam.State) { yes = netmode.Serves(s, network, node) })
	return yes
}

// refuseSharedNamespace returns an error if a stand-in makes the two ends the same container.
func refuseSharedNamespace(from, to typedEnd) error {
	isSame := from.at.ref.Container != "" && from.at.ref.Container == to.at.ref.Container && from.at.node == to.at.node
	isDetached := from.outside.Detached || to.outside.Detached
	if !isSame || isDetached || from.standIn+to.standIn == "" {
		return nil
	}
	return api.Errorf(api.CodeInvalid, "%.128s and %.128s share one network namespace, so there is no path to trace", from.typed, to.typed).
		WithHint("they reach each other at 127.0.0.1")
}

// withStandIn says in a trace that it has followed a stand-in for an end. A sidecar that has lost its main container's network
// namespace is the cause, whatever the trace of that container has found.
func (d directory) withStandIn(end typedEnd, t api.Trace, err error) (api.Trace, error) {
	c := end.outside
	switch {
	case c.Detached && err != nil:
		return t, d.modes().Detached(c).Refusal()
	case c.Detached:
		advice := d.modes().Detached(c)
		return trace.WithDetachedSidecar(t, c, advice.Problem, advice.Fix), nil
	case end.standIn == "" || err != nil:
		return t, err
	}
	t = trace.WithStandIn(t, c, end.standIn)
	for _, s := range d.services() {
		if s.Node == c.Node && s.Container == c.Container {
			t = trace.WithServices(t, &s, nil) // The path is the stand-in's, so a failed health check is only a warning.
		}
	}
	return t, nil
}
