package scenario

import "slices"

// Reach returns the verdict of Expect.
func (w *World) Reach(p Path) Verdict { return w.Expect(p).Verdict }

// Expect returns the outcome of a path under the current fault. A fault never makes a forbidden path allowed.
func (w *World) Expect(p Path) Outcome {
	if w.Old && (p.From.Kind != FromContainer || p.At != AtContainer) {
		return unspecified
	}
	// The container currently has no address in this network.
	if p.At == AtContainer && !slices.Contains(w.Containers[p.To].Networks, p.Network) {
		return unspecified
	}
	if p.At == AtContainer && w.missedChanges(w.NodeOf(p.From)) && w.via(p.From, p.Network, w.Fault.Before) != w.SourceNetwork(p) {
		return unspecified
	}
	outcome := w.permits(p, w.Settings)
	if w.Fault.Kind == "" {
		return outcome
	}
	missedChanges := w.missedChanges(w.NodeOf(p.From), w.Containers[p.To].Node, w.Host(p))
	if missedChanges && w.permits(p, w.Fault.Before).Verdict != outcome.Verdict {
		return unspecified
	}
	exitIsDown := w.MayUseExit(p) && !w.exitIsUp(p)
	if outcome.Verdict == Allowed && (!w.up(p) || exitIsDown) {
		return unspecified
	}
	if p.At == AtContainer && outcome.Origin.At == AtLAN { // The nodes of one site may use the relay during a fault.
		outcome.Origin = Origin{}
	}
	return outcome
}

// missedChanges reports whether one of the nodes may still have the settings from before the fault.
func (w *World) missedChanges(nodes ...int) bool {
	return slices.ContainsFunc(nodes, func(n int) bool { return n >= 0 && w.cutOff(n) })
}

// up reports whether all machines and links along a path are working.
func (w *World) up(p Path) bool {
	from, to := w.NodeOf(p.From), w.Host(p)
	online := func(n int) bool {
		return n < 0 || w.On(n) && !w.suffers(n, LineDown) && (p.Proto != "udp" || !w.suffers(n, BlockUDP))
	}
	switch {
	case p.Forwarded && !w.up(w.transit()):
		return false
	case p.At == AtInternet:
		return online(from)
	case p.At == AtPublic || p.From.Kind == FromInternet:
		return online(from) && online(to)
	case p.At != AtContainer:
		return w.On(to)
	case p.From.Kind == FromLaptop && !w.laptopOnline():
		return false
	}
	return w.linked(from, to)
}

func (w *World) laptopOnline() bool {
	via := w.Laptop.Via
	return !w.Laptop.Removed && w.On(via) && !w.Nodes[via].Unsynced && !w.suffers(via, LineDown, BlockUDP)
}
