package trace

import (
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// WhatNetworkMode labels the hop that says whose network namespace a container uses.
const WhatNetworkMode = "network mode"

// WithStandIn begins a trace with the note that it follows another end in place of the container c. It has no side effects.
func WithStandIn(t api.Trace, c api.ContainerNetworks, note string) api.Trace {
	return withFirstHop(t, fine("%s", note).hop(c.Node, WhatNetworkMode, c.Name))
}

// WithDetachedSidecar replaces the hops of a trace by the fault of a sidecar that has no network. It has no side effects.
func WithDetachedSidecar(t api.Trace, c api.ContainerNetworks, problem, fix string) api.Trace {
	t.Hops = nil
	return withHop(t, broken(cause.Sidecar, fix, "%s", problem).hop(c.Node, WhatNetworkMode, c.Name))
}
