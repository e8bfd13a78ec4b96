package scenario

// inProgram returns the outcome of a path to a program whose machine it reaches from origin.
func (w *World) inProgram(p Path, origin Origin) Outcome {
	if p.Program.Kind != FromGuest {
		return seenAs(origin)
	}
	// A node masquerades the packets of its own subnets that leave the cluster's range.
	inOwnSubnet := w.NodeOf(origin.Of) == p.Program.Index && (origin.At == AtContainer || origin.At == AtCluster)
	leavesCluster := inOwnSubnet && w.Nodes[p.Program.Index].MovesDocker0
	switch {
	case origin.At == AtDocker && (p.Proto == "udp" || w.internal(p.From)): // Docker's proxy and its isolation rules decide.
		return unspecified
	case origin.At == AtDocker, p.At == AtLoopback, w.isInManagedSubnet(origin, p.Program.Index), leavesCluster:
		return seenAs(nodeAddress(p.Program.Index, AtGateway))
	}
	return seenAs(origin)
}

// permitsPublished applies "Published ports" in networks.md to a client that reaches the node from origin.
func (w *World) permitsPublished(p Path, origin Origin) Outcome {
	c := w.Containers[p.To]
	dockerMasquerades := origin.At == AtDocker || !p.IPv6 && w.isInManagedSubnet(origin, c.Node)
	targetIsRouted := w.Nodes[c.Node].Mode == "routed" || w.primary(p.To) != 0
	switch {
	case !w.portAdmits(p, c.Publish, origin), p.At == AtLoopback && p.IPv6: // Linux forwards nothing from ::1.
		return forbidden
	case origin.At == AtDocker && w.internal(p.From): // Docker's isolation rules decide.
		return unspecified
	case dockerMasquerades && targetIsRouted: // The target's host interface has no address, so Linux takes another one's.
		return seenAs(nodeAddress(c.Node, AtAny))
	case dockerMasquerades, p.At == AtLoopback:
		return seenAs(nodeAddress(c.Node, AtGateway))
	}
	return seenAs(origin)
}

// portAdmits reports whether a kind of published or forwarded port admits a client that reaches the node from origin.
func (w *World) portAdmits(p Path, kind PortKind, origin Origin) bool {
	switch kind {
	case PortLoopback:
		return p.At == AtLoopback
	case PortAddress:
		return p.At == AtSecondLink && !p.IPv6
	case PortPrivate:
		return p.From == Source{FromHost, w.Host(p)} || w.isPrivate(origin, p.IPv6)
	}
	return true
}

// isPrivate reports whether an address is in a private range. A LAN's IPv6 addresses are global.
func (w *World) isPrivate(o Origin, ipv6 bool) bool {
	if o.At == AtLAN {
		kind := w.Kind(o.Of.Index)
		return !ipv6 && (kind == Home || kind == Cloud)
	}
	return o.At != AtPublic
}
