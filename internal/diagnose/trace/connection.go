package trace

import (
	"fmt"
	"net/netip"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/probe"
	"stellar.io/stellar/internal/service/listening"
)

// WhatConnection labels the hop that tests the TCP port in a trace to NAME:PORT.
const WhatConnection = "tcp port"

// Connection returns the hop for a node's attempt to connect to the traced port. It has no side effects.
func Connection(node string, target netip.AddrPort, result probe.Result) api.TraceHop {
	fix := fmt.Sprintf("look for a firewall that blocks port %d/tcp, on the destination or on the way there", target.Port())
	var v verdict
	switch result.Outcome {
	case probe.NotSent:
		return NoConnection(node, target.Port(), result.Err.Error())
	case probe.Answered:
		v = fine("%s is open: it accepts a connection", target)
	case probe.Refused:
		v = broken(cause.PortClosed, "compare the port with the program's configuration", "%s refuses the connection", target)
	case probe.Silent:
		v = broken(cause.PacketsLost, fix, "the connection to %s is dropped: it is neither accepted nor refused", target)
	case probe.Unreachable:
		v = broken(cause.PacketsLost, fix, "the connection to %s fails: %v", target, result.Err)
	}
	return v.hop(node, WhatConnection, fmt.Sprint(target.Port()))
}

// NoConnection returns a hop that says why the port could not be tested. It has no side effects.
func NoConnection(node string, port uint16, reason string) api.TraceHop {
	return unknown("port %d was not tested: %s", port, reason).hop(node, WhatConnection, fmt.Sprint(port))
}

// Listener builds the trace step (hop) that shows whether the local container listens on f.Port. sockets lists the
// container's listening TCP sockets. Listener has no side effects.
func Listener(f *Facts, sockets []netip.AddrPort) api.TraceHop {
	port := listening.Port{Owner: "the container", Protocol: "tcp", Number: f.Port, Addresses: []netip.Addr{f.Local.Address}}
	if f.ConnectedAddress.IsValid() && !f.IPv6 { // In a connected network, requests are translated to Docker's address.
		port.Addresses = append(port.Addresses, f.ConnectedAddress)
	}
	result := port.Evaluate(sockets)
	v := fine("a program listens on %s", result.Socket)
	if closed := result.Finding; closed.Code != "" {
		v = broken(closed.Code, closed.Mend, "%s", closed.Message)
	}
	return v.hop(f.Node, WhatConnection, fmt.Sprint(f.Port))
}

// WithConnection adds the result of the TCP port test to the trace, as one hop. It has no side effects.
//
// The hop is built from three inputs:
//   - `connection` is the result of the attempt to connect. It normally decides the hop's state.
//   - `listener` says whether the destination listens on the port, which helps to explain a refusal. Nil means unknown.
//   - `service` is the destination's compose service, or nil.
func WithConnection(t api.Trace, connection api.TraceHop, listener *api.TraceHop, service *api.ServiceInstance) api.Trace {
	h := connection
	refused := connection.Code == cause.PortClosed
	untested := connection.State == api.TraceUnknown
	switch {
	case listener == nil:
	case listener.State == api.TraceBroken && refused:
		h = *listener
		h.Detail = connection.Detail + ": " + listener.Detail
	case listener.State == api.TraceWarn && refused:
		// Only the trace's own connection is refused; see BoundListener.
		h = *listener
	case listener.State == api.TraceBroken && untested:
		// Nothing listens on the port, so the hop is broken even without an attempt to connect.
		h = *listener
	case refused:
		h.Node, h.Detail = listener.Node, h.Detail+", although "+listener.Detail
		h.Mend = "look for a firewall rule that rejects the port, and for a setting that limits the program to IPv6"
	case connection.State != api.TraceOK:
		h.Detail += "; " + listener.Detail
	}
	if h.Code == cause.PortClosed && service != nil {
		if len(service.ExposedPorts) > 0 {
			h.Detail += "; service " + service.Service + " exposes " + strings.Join(service.ExposedPorts, ", ")
		}
		h.Node = service.Node
	}
	return withHop(t, h)
}
