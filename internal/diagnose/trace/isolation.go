package trace

import (
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/service/listening"
)

// IsIsolated reports whether the isolation of networks breaks a hop of the trace.
func IsIsolated(t api.Trace) bool { return slices.ContainsFunc(t.Hops, isolates) }

func isolates(h api.TraceHop) bool { return h.Code == cause.NetworkApart && h.State == api.TraceBroken }

// WithIsolationFix returns the trace with a note appended to the hop that isolates the two ends, and with that
// hop's fix replaced.
func WithIsolationFix(t api.Trace, note, fix string) api.Trace {
	t.Hops = slices.Clone(t.Hops)
	for i, h := range t.Hops {
		if isolates(h) {
			t.Hops[i].Detail, t.Hops[i].Mend = h.Detail+"; "+note, fix
		}
	}
	t.Cause, t.Further, t.Unjudged = nil, nil, ""
	conclude(&t)
	return t
}

// AnyListener builds the hop that says on which TCP port other containers reach a container with the given listening
// sockets. The hop's subject is the lowest such port, and its state is unknown if there are several. The result is nil
// if there is none.
func AnyListener(node string, sockets []netip.AddrPort) *api.TraceHop {
	var reachable []netip.AddrPort
	var ports []uint16
	for _, s := range sockets {
		if addr := s.Addr().Unmap(); !addr.IsLoopback() {
			reachable, ports = append(reachable, netip.AddrPortFrom(addr, s.Port())), append(ports, s.Port())
		}
	}
	if len(ports) == 0 {
		return nil
	}
	v := fine("the destination listens on %s", listening.List(reachable))
	if slices.Min(ports) != slices.Max(ports) {
		v.state = api.TraceUnknown
	}
	return new(v.hop(node, WhatConnection, fmt.Sprint(slices.Min(ports))))
}
