package trace

import (
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/probe"
)

// Handshake is the result of a TCP connection between temporary endpoints of two nodes.
type Handshake struct {
	Node, Peer string
	Network    string
	Result     probe.Result
}

// Side wraps h in an api.TraceSide with a single hop. A node sends this as its response when a request sets
// api.TraceSideSpec.Handshake. Side is a pure function.
func (h Handshake) Side() api.TraceSide {
	v := fine("a TCP connection to node %s passes in network %s", h.Peer, h.Network)
	switch {
	case h.Result.Outcome == probe.NotSent:
		v = warning(cause.NotProbed, "", "no TCP connection was tried: %v", h.Result.Err)
	case !h.Result.OK():
		v = broken(cause.PacketsLost, cause.FixPacketsLost(h.Peer), "a TCP connection to node %s fails in network %s (%v)", h.Peer, h.Network, h.Result.Err)
	}
	p := &path{f: &Facts{Node: h.Node}}
	p.add(whatHandshake, h.Peer, v)
	return api.TraceSide{Node: h.Node, Leave: p.hops}
}

// WithHandshake appends the result of the TCP handshake to a trace. Without such a result, the trace
// stays unchanged. WithHandshake has no side effects.
func WithHandshake(t api.Trace, side api.TraceSide) api.Trace {
	for _, h := range side.Leave {
		if h.What == whatHandshake {
			t = withHop(t, h)
		}
	}
	return t
}
