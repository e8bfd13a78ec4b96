package scenario

// atMachine returns how a path's packets arrive at an address of a node, of a neighbor or of the internet.
func (w *World) atMachine(p Path, s Settings) Outcome {
	switch {
	case p.At == AtBridge && !w.staysOnHost(p): // Only a node and its containers reach the gateways of its Docker networks.
		return forbidden
	case p.From.Kind == FromContainer, p.From.Kind == FromGuest:
		return w.fromContainer(p, s)
	case p.From.Kind == FromHost:
		return w.fromHost(p, s)
	case p.From.Kind == FromLaptop && p.At == AtCluster: // A laptop reaches every node.
		return seenAs(Origin{Of: p.From, At: AtCluster})
	}
	return w.fromOutside(p)
}

// staysOnHost reports whether a path leads from a node, or from one of its containers, to an address of that node.
func (w *World) staysOnHost(p Path) bool {
	startsOnNode := p.From.Kind == FromHost || p.From.Kind == FromContainer || p.From.Kind == FromGuest
	endsOnNode := p.At != AtInternet && p.Program.Kind != FromNeighbor
	return startsOnNode && endsOnNode && w.NodeOf(p.From) == w.Host(p)
}

// fromContainer is atMachine for a container. It reaches what a container on Docker's bridge reaches.
func (w *World) fromContainer(p Path, s Settings) Outcome {
	leavesByStellar := p.From.Kind == FromContainer && !w.hasSecondInterface(p.From)
	switch {
	case w.hasSecondInterface(p.From) && w.routesByStellar(p, s): // A second interface leads only to containers.
		return forbidden
	case w.Bridged(p.From) && w.internal(p.From) && !w.isOwnBridge(p): // Docker gives the container no route.
		return forbidden
	case w.staysOnHost(p):
		return seenAs(w.ownAddress(p.From))
	case w.internal(p.From):
		return forbidden
	case p.At == AtCluster && leavesByStellar && !w.tunnels(p, s): // Only a direct path leads to another node's own address.
		return seenAs(Origin{p.From, AtContainer, w.primary(p.From.Index)})
	case p.From.Kind == FromGuest && w.Nodes[p.From.Index].Firewall: // The firewall needs a rule for Docker.
		return unspecified
	}
	return w.byUplink(p, s)
}

// fromHost is atMachine for a node's programs. They reach every node's own address.
func (w *World) fromHost(p Path, s Settings) Outcome {
	switch {
	case p.At == AtBridge: // Docker masquerades the addresses of its bridges.
		return seenAs(Origin{})
	case w.staysOnHost(p):
		return seenAs(nodeAddress(p.From.Index, p.At))
	case p.At == AtCluster:
		return seenAs(w.hostOrigin(p, s))
	}
	return w.byUplink(p, s)
}

// fromOutside is atMachine for a stranger, a neighbor, and a laptop beside its tunnel. Stellar adds no path for them.
func (w *World) fromOutside(p Path) Outcome {
	routed := p.At == AtPublic
	if p.From.Kind == FromNeighbor {
		routed = p.At == AtSecondLink && w.Host(p) == p.From.Index
	}
	if p.At == AtCluster { // Linux accepts each of its addresses on each interface.
		routed = w.entryNode(p) == w.Host(p) && !p.IPv6
	}
	if !routed {
		return forbidden
	}
	return seenAs(w.ownAddress(p.From))
}

// byUplink is atMachine for the packets that leave a node without a tunnel, or by the exit.
func (w *World) byUplink(p Path, s Settings) Outcome {
	from, to := w.NodeOf(p.From), w.Host(p)
	switch {
	case w.takesExit(p, s) && p.IPv6: // The exit carries no IPv6.
		return forbidden
	case w.takesExit(p, s):
		return seenAs(nodeAddress(ExitNode, AtPublic))
	case p.At == AtInternet, p.At == AtPublic:
		return seenAs(nodeAddress(from, AtPublic))
	case p.At == AtLAN && w.SameSite(from, to), p.At == AtSecondLink && from == to:
		return seenAs(nodeAddress(from, p.At))
	}
	return forbidden
}

// ownAddress returns the address of a source, other than a host, on the interface of its default route.
func (w *World) ownAddress(s Source) Origin {
	switch {
	case s.Kind == FromNeighbor:
		return Origin{Of: s, At: AtSecondLink}
	case s.Kind == FromInternet, s.Kind == FromLaptop:
		return Origin{Of: s, At: AtPublic}
	case s.Kind == FromGuest:
		return Origin{Of: s, At: AtDocker}
	case w.Bridged(s), w.hasSecondInterface(s):
		return Origin{s, AtDocker, w.primary(s.Index)}
	}
	return Origin{s, AtContainer, w.primary(s.Index)}
}
