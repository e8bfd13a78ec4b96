package trace

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// Port builds the trace of a client's connection through a forwarded port, from the port's probed status. If the port
// has a problem, the trace ends at the node that found it. Port has no side effects.
func Port(client netip.Addr, f api.PortForward) api.Trace {
	t := api.Trace{From: api.TraceEnd{Kind: api.TraceOutside, Address: client}, To: api.TraceEnd{Kind: api.TraceHost, Node: f.Node}}
	if namespace, id, ok := strings.Cut(f.Container, "/"); ok {
		t.To = api.TraceEnd{Kind: api.TraceContainer, Node: f.TargetNode, Namespace: namespace, Container: id, Address: f.Address}
	}
	add := func(direction, node, what, subject, format string, args ...any) {
		t.Hops = append(t.Hops, api.TraceHop{
			Hop: len(t.Hops) + 1, Direction: direction, Node: node, What: what, Subject: subject, State: api.TraceOK, Detail: fmt.Sprintf(format, args...),
		})
	}
	add(api.TraceThere, f.Node, WhatPort, f.Listen(), "%s", describeForward(f))
	p := f.Problem
	passesEntryNode := p == nil || p.Node != f.Node || p.Code == cause.PortSilent
	if f.Path != "" && passesEntryNode {
		add(api.TraceThere, f.Node, WhatPath, f.TargetNode, "%s, to node %s and back", f.Path, f.TargetNode)
	}
	if p == nil || p.Node != f.Node && p.Code != cause.PortSilent {
		add(api.TraceThere, f.TargetNode, WhatProgram, f.Container, "%s", map[bool]string{true: "answers a probe", false: "is not probed, because UDP has no handshake"}[f.Protocol == "tcp"])
	}
	if p != nil {
		last := &t.Hops[len(t.Hops)-1]
		last.Node, last.Code, last.Detail, last.Mend, last.Caveat = p.Node, p.Code, p.Message, p.Mend, p.Caveat
		last.State = cmp.Or(map[string]api.TraceState{cause.AgentDown: api.TraceUnknown, cause.PortShadowed: api.TraceWarn}[p.Code], api.TraceBroken)
	}
	conclude(&t)
	return t
}

func describeForward(f api.PortForward) string {
	text := fmt.Sprintf("%s of node %s leads to %s in network %s", f.Listen(), f.Node, f.Destination(), f.Network)
	if f.AllowFrom != "" {
		text += ", with --allow-from " + string(f.AllowFrom)
	}
	return text
}

// WithUnknownClient marks the trace through a port with an allow-list as inconclusive. Use it if the listening node sees
// the source under another address, which the trace does not know. seenAs describes that address.
func WithUnknownClient(t api.Trace, f api.PortForward, seenAs string) api.Trace {
	if t.Cause != nil {
		return t
	}
	t.Hops[0].State = api.TraceUnknown
	t.Hops[0].Detail = fmt.Sprintf("the port's --allow-from is %s, and the client connects from %s; trace from that address", f.AllowFrom, seenAs)
	t.Unjudged = ""
	conclude(&t)
	return t
}

// These constants label the hops in the trace of a forwarded port.
const (
	WhatPort    = "forwarded port"
	WhatPath    = "path"
	WhatProgram = "program"
)
