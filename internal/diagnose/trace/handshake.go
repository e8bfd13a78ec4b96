package trace

import (
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// Handshake is the result of a TCP connection between temporary endpoints of two nodes.
type Handshake struct {
	Node, Peer string
	Network    string
	Unsent     string // why it was not tried; "": it was
	Err        error
}

// Side returns the answer to api.TraceSideSpec.Handshake. Pure.
func (h Handshake) Side() api.TraceSide {
	v := fine("a TCP connection to node %s passes in network %s", h.Peer, h.Network)
	switch {
	case h.Unsent != "":
		v = doubt(cause.NotProbed, "", "no TCP connection was tried: %s", h.Unsent)
	case h.Err != nil:
		v = broken(cause.PacketsLost, cause.FixPacketsLost(h.Peer), "a TCP connection to node %s fails in network %s (%v)", h.Peer, h.Network, h.Err)
	}
	p := &path{f: &Facts{Node: h.Node}}
	p.add(whatHandshake, h.Peer, v)
	return api.TraceSide{Node: h.Node, Leave: p.hops}
}

// WithHandshake appends the hop of Handshake.Side to a trace without a cause. A node of an earlier release has no such hop. Pure.
func WithHandshake(t api.Trace, side api.TraceSide) api.Trace {
	for _, h := range side.Leave {
		if h.What == whatHandshake {
			t = withHop(t, h)
		}
	}
	return t
}
