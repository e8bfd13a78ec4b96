package scenario

import (
	"math/rand/v2"
	"slices"
)

// Forward is a port created by `stellar port add` (forwarded-ports.md). It forwards FirstPort on its node to FirstPort
// in its container, and also SecondPort if it is a range. An empty Kind means that the scenario has no forwarded port.
type Forward struct {
	Kind      PortKind
	Node      int // the listening node
	Container int
	Network   int // the network in which the container's name is looked up
	Open      bool
	Clients   AllowList
	ByAlias   bool // the port follows the container's Alias; see namesake.go
	Void      bool // the container's node has been removed since the port was added
}

// forwardStream selects a separate random stream for the forwarded port and its events, so that they do not affect the
// rest of a scenario.
const forwardStream = 11

func (w *World) addForward(r *rand.Rand) {
	f := Forward{Kind: []PortKind{PortTCP, PortUDP, PortUDP, PortRange, PortPrivate, PortLoopback}[r.IntN(6)], Container: r.IntN(len(w.Containers))}
	if r.IntN(100) < 35 { // Otherwise use the first node, which is usually public.
		f.Node = r.IntN(len(w.Nodes))
	}
	if w.Old || r.IntN(100) >= 70 {
		return
	}
	w.setForward(f)
}

// setForward gives the first world its forwarded port, which is open if it can lead to its container.
func (w *World) setForward(f Forward) {
	whole := w.Backup != nil && w.Backup.Equal(w.Settings)
	f.Network = w.primary(f.Container)
	w.Forward = f
	w.Forward.Open = w.mayForward()
	if whole {
		w.Backup.Forward = w.Forward
	}
}

// mayToggleForward reports whether `stellar port add` or `rm` would succeed at once.
func (w *World) mayToggleForward() bool {
	return w.Forward.Kind != "" && w.Fault.Kind == "" && (w.Forward.Open || w.mayForward())
}

// voidForward closes the port for good if a node that is being removed has its container. A restore does not undo that.
func (w *World) voidForward(node int) {
	if w.Forward.Kind == "" || w.Containers[w.Forward.Container].Node != node {
		return
	}
	w.Forward.Void = w.Forward.Open
	if w.Backup != nil {
		backup := *w.Backup
		backup.Forward.Void, w.Backup = backup.Forward.Open, &backup
	}
}

// mayForward reports whether the port can lead to its container, if all machines are up.
func (w *World) mayForward() bool {
	if w.Forward.Void {
		return false
	}
	f, c := w.Forward, w.Containers[w.Forward.Container]
	if !w.Nodes[f.Node].Member || !w.Nodes[c.Node].Member || !slices.Contains(c.Networks, f.Network) || w.internal(Source{FromContainer, f.Container}) {
		return false
	}
	byRouter := w.SameSite(f.Node, c.Node) && w.Kind(f.Node) == Routed && !w.Encrypt
	return f.Node == c.Node || !w.relayed(f.Node, c.Node) && !byRouter
}

// forwardedPaths returns the paths from a source to the forwarded port, even if the port is closed.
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
		out = append(out, p)
		if f.Kind == PortRange {
			p.Port = SecondPort
			out = append(out, p)
		}
	}
	return out
}

// Host returns the node to which a path's packets are sent. That is the listening node for a forwarded port, and the
// container's node otherwise.
func (w *World) Host(p Path) int {
	if p.Forwarded {
		return w.Forward.Node
	}
	return w.Containers[p.To].Node
}

// permitsForwarded returns the verdict for a path to the forwarded port. While the port leads to its container, it
// behaves like a port published on the listening node.
func (w *World) permitsForwarded(p Path, s Settings) Verdict {
	c := w.Containers[p.To]
	leftNetwork := !slices.Contains(c.Networks, s.Forward.Network) && w.Fault.Kind == ""
	if !s.Forward.Open || p.IPv6 || leftNetwork || w.internal(Source{FromContainer, p.To}) {
		return Forbidden
	}
	if !w.listAdmits(p, s.Forward) {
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

// mayInterruptForwarded implements MayInterrupt for a forwarded port. Some events interrupt the port because its two
// nodes do not switch paths at the same moment.
func (w *World) mayInterruptForwarded(e Event, p Path) bool {
	changesPort := e.Kind == ToggleEncrypt || (e.Kind == Attach || e.Kind == Detach) && e.Container == p.To
	p.Forwarded = false
	if changesPort || w.MayInterrupt(e, w.transit()) {
		return true
	}
	p.At = AtInternet
	return w.MayInterrupt(e, p) || slices.Contains(w.disturbed(e), w.NodeOf(p.From))
}

// forwardFindings returns the findings that `stellar check` may report about the forwarded port on a node.
func (w *World) forwardFindings(node int) []Finding {
	f := w.Forward
	if !f.Open || node != f.Node && node != w.Containers[f.Container].Node || w.mayForward() && w.Fault.Kind == "" {
		return nil
	}
	return []Finding{{Code: "port-forward"}, {Code: "port-silent"}}
}
