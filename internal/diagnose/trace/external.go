package trace

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/network/external"
)

// WhatExternal labels the hops from an external service's lease to its device or program.
const WhatExternal = "external service"

// IsExternal reports whether an end of a trace is an external service.
func IsExternal(e api.TraceEnd) bool { return e.Namespace == external.Namespace }

// ExternalSide returns a node's response to api.TraceSideSpec.External: a broken hop for each finding, or else one hop
// with the summary. It has no side effects.
func ExternalSide(node, name string, findings []cause.Finding, summary string) api.TraceSide {
	side := api.TraceSide{Node: node}
	for _, f := range findings {
		side.Enter = append(side.Enter, brokenFix(f.Code, f.Fix(), "%s", f.Message).hop(node, WhatExternal, name))
	}
	if len(findings) == 0 {
		side.Enter = append(side.Enter, fine("%s", summary).hop(node, WhatExternal, name))
	}
	return side
}

// NoExternalSide stands for the response of a node that could not inspect its external service.
func NoExternalSide(node, name string, err error) api.TraceSide {
	return api.TraceSide{Node: node, Enter: []api.TraceHop{unknown("%s was not inspected: %v", name, err).hop(node, WhatExternal, name)}}
}

// ReachesLease reports whether no hop before the connection test is broken.
func ReachesLease(t api.Trace) bool {
	return t.Cause == nil || t.Hops[t.Cause.Hop-1].What == WhatConnection
}

// WithExternal appends the hops behind an external service's lease to a trace. A broken one explains a failed
// connection test, and so replaces that hop. WithExternal has no side effects.
func WithExternal(t api.Trace, side api.TraceSide) api.Trace {
	isBroken := func(h api.TraceHop) bool { return h.State == api.TraceBroken }
	if slices.ContainsFunc(side.Enter, isBroken) {
		t = without(t, func(h api.TraceHop) bool { return h.What == WhatConnection && isBroken(h) })
	}
	for _, h := range side.Enter {
		t = withHop(t, h)
	}
	return t
}

// without removes hops from a trace, and renumbers the rest. The caller must conclude the trace anew.
func without(t api.Trace, remove func(api.TraceHop) bool) api.Trace {
	t.Hops = slices.DeleteFunc(slices.Clone(t.Hops), remove)
	for i := range t.Hops {
		t.Hops[i].Hop = i + 1
	}
	return t
}
