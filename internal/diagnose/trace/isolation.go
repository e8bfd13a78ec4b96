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

// Policy is a rule of Stellar that admits or refuses a connection. It is zero if no rule applies.
type Policy struct {
	Rule string    // describes the rule
	Fix  cause.Fix // opens the path; zero if the path is open
}

func (rule Policy) blocks() bool { return rule.Fix.Text != "" }

// policy adds the hop for a policy, if one applies.
func (p *path) policy(what, code string, rule Policy) {
	v := fine("%s", rule.Rule)
	if rule.blocks() {
		v = brokenFix(code, rule.Fix, "%s", rule.Rule)
	}
	if rule.Rule != "" {
		p.add(what, p.f.Remote.Address.String(), v)
	}
}

// Admission returns the hop in which a node applies --allow-from to a source, or nothing for the zero Policy.
func Admission(node string, source api.TraceEnd, rule Policy) []api.TraceHop {
	p := &path{f: &Facts{Node: node, Remote: source}}
	p.policy(whatIngress, cause.AllowFrom, rule)
	return p.hops
}
