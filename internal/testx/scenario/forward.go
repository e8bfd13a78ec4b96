package scenario

import (
	"math/rand/v2"
	"slices"
)

// Forward is a port of `stellar port add` (forwarded-ports.md). It leads FirstPort of its node to FirstPort of its container,
// and in a range SecondPort too. The zero Kind means that the cluster never has one.
type Forward struct {
	Kind      PortKind
	Node      int // that listens
	Container int
	Network   int // in which it knows the container's name
	Open      bool
}

// forwardStream selects the source from which the forwarded port and its events are drawn. They decide nothing else.
const forwardStream = 11

func (w *World) addForward(r *rand.Rand) {
	f := Forward{Kind: []PortKind{PortTCP, PortUDP, PortUDP, PortRange, PortPrivate, PortLoopback}[r.IntN(6)], Container: r.IntN(len(w.Containers))}
	if r.IntN(100) < 35 { // else the first node, which is mostly the public one
		f.Node = r.IntN(len(w.Nodes))
	}
	if w.Old || r.IntN(100) >= 70 {
		return
	}
	whole := w.Backup != nil && w.Backup.Equal(w.Settings)
	f.Network = w.primary(f.Container)
	w.Forward = f
	if w.Forward.Open = w.mayForward(); whole {
		w.Backup.Forward = w.Forward
	}
}

// mayToggleForward reports whether `stellar port add` or `rm` would succeed at once.
func (w *World) mayToggleForward() bool {
	return w.Forward.Kind != "" && w.Fault.Kind == "" && (w.Forward.Open || w.mayForward())
}

// mayForward reports whether the port can lead to its container, if all machines are up.
func (w *World) mayForward() bool {
	f, c := w.Forward, w.Containers[w.Forward.Container]
	if !w.Nodes[f.Node].Member || !w.Nodes[c.Node].Member || !slices.Contains(c.Networks, f.Network) || w.internal(Source{FromContainer, f.Container}) {
		return false
	}
	byRouter := w.SameSite(f.Node, c.Node) && w.Kind(f.Node) == Routed && !w.Encrypt
	return f.Node == c.Node || !w.relayed(f.Node, c.Node) && !byRouter
}

// forwardedPaths returns the paths of a source to the forwarded port, whether or not that is open.
func (w *World) forwardedPaths(from Source) (out []Path) {
	f := w.Forward
	if f.Kind == "" || !w.Nodes[f.Node].Member || from == (Source{FromContainer, f.Container}) {
		return nil
	}
	for _, at := range w.hostAddresses(from, Container{Node: f.Node, Publish: f.Kind}) {
		p := Path{From: from, To: f.Container, At: at, Proto: "tcp", Port: FirstPort, Forwarded: true}
		if f.Kind == PortUDP {
			p.Proto = "udp"
		}
		if out = append(out, p); f.Kind == PortRange {
			p.Port = SecondPort
			out = append(out, p)
		}
	}
	return out
}

// Host returns the node whose address a path is sent to, if that is no container's.
func (w *World) Host(p Path) int {
	if p.Forwarded {
		return w.Forward.Node
	}
	return w.Containers[p.To].Node
}

// permitsForwarded is permitsPort for the listener, as long as the port leads to the container.
func (w *World) permitsForwarded(p Path, s Settings) Verdict {
	c := w.Containers[p.To]
	if !s.Forward.Open || p.IPv6 || !slices.Contains(c.Networks, s.Forward.Network) && w.Fault.Kind == "" || w.internal(Source{FromContainer, p.To}) {
		return Forbidden
	}
	v := w.permitsPort(p, Container{Node: s.Forward.Node, Publish: s.Forward.Kind})
	if v == Allowed && !w.mayForward() {
		return map[bool]Verdict{true: Forbidden, false: Unspecified}[w.Fault.Kind == ""]
	}
	return v
}

// transit returns the part of a forwarded path between its two nodes.
func (w *World) transit() Path {
	return Path{From: Source{FromHost, w.Forward.Node}, To: w.Forward.Container, At: AtContainer, Proto: "udp", Network: w.primary(w.Forward.Container)}
}

// mayInterruptForwarded is MayInterrupt for a forwarded path. Its two nodes change their path at different moments.
func (w *World) mayInterruptForwarded(e Event, p Path) bool {
	changesPort := e.Kind == ToggleEncrypt || (e.Kind == Attach || e.Kind == Detach) && e.Container == p.To
	if p.Forwarded = false; changesPort || w.MayInterrupt(e, w.transit()) {
		return true
	}
	p.At = AtInternet
	return w.MayInterrupt(e, p) || slices.Contains(w.disturbed(e), w.NodeOf(p.From))
}

// forwardFindings returns what `stellar check` may say of the forwarded port on a node.
func (w *World) forwardFindings(node int) []Finding {
	f := w.Forward
	if !f.Open || node != f.Node && node != w.Containers[f.Container].Node || w.mayForward() && w.Fault.Kind == "" {
		return nil
	}
	return []Finding{{Code: "port-forward"}, {Code: "port-silent"}}
}
