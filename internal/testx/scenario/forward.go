package scenario

import (
	"math/rand/v2"
	"slices"
)

// Forward is a port created by `stellar port add` (networks.md). It forwards Port on its node to FirstPort
// in its container, and the next port to SecondPort if it is a range. An empty Kind means that the scenario has no forwarded port.
type Forward struct {
	Kind      PortKind
	Node      int // the listening node
	Port      int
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
	f.Port, f.Network = FirstPort, w.primary(f.Container)
	w.Forward = f
	w.Forward.Open = w.mayForward(w.Forward)
	if whole {
		w.Backup.Forward = w.Forward
	}
}

// mayToggleForward reports whether `stellar port add` or `rm` would succeed at once.
func (w *World) mayToggleForward() bool {
	return w.Forward.Kind != "" && w.Fault.Kind == "" && (w.Forward.Open || w.mayForward(w.Forward))
}

// voidForward closes the port for good if a node that is being removed has its container. A restore does not undo that.
// A labelled service keeps its port on any node (internals/networks.md, "What a port survives").
func (w *World) voidForward(node int) {
	if w.Forward.Kind == "" {
		return
	}
	if c := w.Containers[w.Forward.Container]; c.Node != node || c.Replica {
		return
	}
	w.Forward.Void = w.Forward.Open
	if w.Backup != nil {
		backup := *w.Backup
		backup.Forward.Void, w.Backup = backup.Forward.Open, &backup
	}
}

// mayForward reports whether a port can lead to its container, if all machines are up.
func (w *World) mayForward(f Forward) bool {
	if f.Void {
		return false
	}
	c := w.Containers[f.Container]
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
		out = append(out, portPaths(Path{From: from, To: f.Container, At: at, Port: f.Port, Forwarded: true}, f.Kind)...)
	}
	return out
}

// ForwardOf returns the forwarded port that a path leads to.
func (w *World) ForwardOf(p Path, s Settings) Forward {
	if i := slices.IndexFunc(w.FixedForwards, func(f Forward) bool { return p.Port == f.Port || p.Port == f.Port+1 }); i >= 0 {
		return w.FixedForwards[i]
	}
	return s.Forward
}

// permitsForwarded returns the outcome of a path to a forwarded port, for a client that reaches the listener from origin.
func (w *World) permitsForwarded(p Path, s Settings, origin Origin) Outcome {
	f, c := w.ForwardOf(p, s), w.Containers[p.To]
	leftNetwork := !slices.Contains(c.Networks, f.Network) && w.Fault.Kind == ""
	if !f.Open || p.IPv6 || leftNetwork || w.internal(Source{FromContainer, p.To}) || !w.portAdmits(p, f.Kind, origin) {
		return forbidden
	}
	client, admitted := w.forwardedClient(p, s, origin)
	switch {
	case !admitted, !w.mayForward(f) && w.Fault.Kind == "":
		return forbidden
	case !w.mayForward(f):
		return unspecified
	case origin.At == AtDocker && w.hasSecondInterface(p.From) && w.internal(p.From) && c.Node == f.Node: // Docker's isolation rules decide.
		return unspecified
	}
	return w.inContainer(p, client)
}

// forwardedClient returns the address that the target of a forwarded port sees, and whether the listener admits the
// client (internals/networks.md, "Forwarded ports").
func (w *World) forwardedClient(p Path, s Settings, origin Origin) (client Origin, admitted bool) {
	f := w.ForwardOf(p, s)
	targetIsLocal := w.Containers[p.To].Node == f.Node
	listener := nodeAddress(f.Node, AtTransit)
	if targetIsLocal {
		listener.At = AtGateway
	}
	isContainer := origin.Of.Kind == FromContainer || origin.Of.Kind == FromGuest
	reachesAnyway := w.isExemptClient(p, s)
	isOtherNode := origin.Of.Kind == FromHost && (origin.At == AtLAN || origin.At == AtPublic && w.Dialable(origin.Of.Index))
	public := nodeAddress(f.Node, AtPublic)
	switch {
	case isContainer && !reachesAnyway && f.Kind != PortPrivate: // The container is a visitor from the listener's public address.
		return public, w.Dialable(f.Node) && w.listAdmits(f.Clients, public) // A home has no known public address.
	case origin.At == AtDocker && !reachesAnyway && !w.inManagedNetworks(p.From):
		return listener, w.listAdmits(f.Clients, origin)
	case isContainer, origin.At == AtCluster, p.From == Source{FromHost, f.Node}:
		return listener, true
	case isOtherNode && !targetIsLocal && w.isPrivate(origin, false):
		return listener, w.listAdmits(f.Clients, origin)
	case isOtherNode && !targetIsLocal:
		return public, w.listAdmits(f.Clients, origin)
	}
	return origin, w.listAdmits(f.Clients, origin)
}

// isExemptClient reports whether a container reaches the target of a forwarded port anyway. A labelled container is not
// exempt on Docker's default bridge, whose other containers could use its address.
func (w *World) isExemptClient(p Path, s Settings) bool {
	if p.From.Kind != FromContainer || w.Containers[p.From.Index].Client == DockerPlain {
		return false
	}
	return slices.ContainsFunc(w.Containers[p.To].Networks, func(network int) bool {
		return w.isGranted(Path{From: p.From, Proto: p.Proto, Port: w.TargetPort(p), Network: network}, s)
	})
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
	if !f.Open || node != f.Node && node != w.Containers[f.Container].Node || w.mayForward(w.Forward) && w.Fault.Kind == "" {
		return nil
	}
	return []Finding{{Code: "port-forward"}, {Code: "port-silent"}}
}
