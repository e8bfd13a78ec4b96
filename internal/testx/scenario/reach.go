package scenario

import (
	"fmt"
	"slices"
)

// Verdict states whether a path must work, according to the manual.
type Verdict int

const (
	Unspecified Verdict = iota // it may work or not
	Allowed                    // it must work
	Forbidden                  // no packet may arrive
)

// Origin is the source address that a destination sees. The zero value stands for any address.
type Origin struct {
	Of      Source // the owner of the address
	At      Address
	Network int // selects the address, as in Path
}

// Outcome is what must happen on a path. Only an allowed path has an Origin.
type Outcome struct {
	Verdict Verdict
	Origin  Origin
}

var (
	forbidden   = Outcome{Verdict: Forbidden}
	unspecified = Outcome{Verdict: Unspecified}
)

func seenAs(origin Origin) Outcome { return Outcome{Allowed, origin} }

func nodeAddress(node int, at Address) Origin { return Origin{Of: Source{FromHost, node}, At: at} }

// permits is the list that opens security.md. Every packet that the list does not name fares as it would without Stellar.
func (w *World) permits(p Path, s Settings) Outcome {
	isMember := p.From.Kind == FromContainer || p.From.Kind == FromLaptop
	switch {
	case p.IPv6 && !s.IPv6, p.From.Kind == FromLaptop && s.Laptop.Removed, w.isUnlisted(p):
		return forbidden

	// A node's programs reach every container.
	case p.At == AtContainer && p.From.Kind == FromHost:
		return w.inContainer(p, w.hostOrigin(p, s))
	// A container or a laptop reaches the containers of its networks, and of networks with a grant.
	case p.At == AtContainer && isMember && w.isGranted(p, s):
		return w.inContainer(p, w.memberOrigin(p, s))
	case p.At == AtContainer && isMember && !w.leavesByDocker(p, s):
		return forbidden
	// A source in a network's --allow-from reaches that network's containers.
	case p.At == AtContainer:
		return w.permitsOutsider(p, s)

	// No container opens a connection to a laptop.
	case p.Program.Kind == FromLaptop && p.From.Kind == FromHost:
		return seenAs(nodeAddress(p.From.Index, AtCluster))
	case p.Program.Kind == FromLaptop:
		return forbidden
	}

	// Anybody who reaches a machine reaches its programs, and the targets of the ports that admit them.
	arrival := w.atMachine(p, s)
	switch {
	case arrival.Verdict != Allowed, p.At == AtInternet:
		return arrival
	case p.Program.Kind != "":
		return w.inProgram(p, arrival.Origin)
	case p.Forwarded:
		return w.permitsForwarded(p, s, arrival.Origin)
	}
	return w.permitsPublished(p, arrival.Origin)
}

// isGranted reports whether the sender is in the path's network, or has a grant for its port.
func (w *World) isGranted(p Path, s Settings) bool {
	return s.grants(w.via(p.From, p.Network, s), p)
}

// grants reports whether the members of a network may use a path.
func (s Settings) grants(from int, p Path) bool {
	port := fmt.Sprintf("%s/%d", p.Proto, p.Port)
	return from == p.Network || slices.Contains(s.Grants, Grant{from, p.Network, ""}) || slices.Contains(s.Grants, Grant{from, p.Network, port})
}

// memberOrigin returns the address from which a container or a laptop sends to the path's network.
func (w *World) memberOrigin(p Path, s Settings) Origin {
	switch {
	case p.From.Kind == FromLaptop:
		return Origin{Of: p.From, At: AtCluster}
	case !p.IPv6 && w.OnOneBridge(p.From, Endpoint{p.To, p.Network}):
		return Origin{p.From, AtDocker, p.Network}
	}
	return Origin{p.From, AtContainer, w.via(p.From, p.Network, s)}
}

// hostOrigin returns the address from which a node sends to an address of the cluster (internals/networks.md, "Ranges").
func (w *World) hostOrigin(p Path, s Settings) Origin {
	from, to := w.NodeOf(p.From), w.Host(p)
	switch {
	case from == to:
		return nodeAddress(from, AtGateway)
	case w.tunnels(p, s):
		return nodeAddress(from, AtCluster)
	}
	return nodeAddress(from, AtLAN)
}

// tunnels reports whether a packet for another node's addresses in the cluster takes a tunnel or the relay (index.md).
func (w *World) tunnels(p Path, s Settings) bool {
	return p.IPv6 || s.Encrypt || !w.SameSite(w.NodeOf(p.From), w.Host(p))
}

// inContainer returns the outcome of a permitted path whose packets reach the container's node from origin.
func (w *World) inContainer(p Path, origin Origin) Outcome {
	c := w.Containers[p.To]
	switch {
	case c.Target == Device: // See "The client's address" in docs/devices.md.
		origin = nodeAddress(c.Node, AtSecondLink)
	case c.Target == HostProgram:
		origin = Origin{Source{FromContainer, p.To}, AtContainer, c.Networks[0]}
	case w.seesGateway(p):
		origin = nodeAddress(c.Node, AtGateway)
	}
	return seenAs(origin)
}

// permitsOutsider applies --allow-from to a stranger, a neighbor, or a container that sends by Docker's interface.
func (w *World) permitsOutsider(p Path, s Settings) Outcome {
	network, from, to := s.Networks[p.Network], w.NodeOf(p.From), w.Host(p)
	isMachine := p.From.Kind == FromInternet || p.From.Kind == FromNeighbor
	// The value `private` admits no container of Docker to another network of Docker (internals/networks.md).
	isPrivate := p.From.Kind == FromNeighbor || !isMachine && !network.Project && network.Docker == ""
	admitted := network.AllowFrom == "any" || network.AllowFrom == "private" && isPrivate
	switch {
	case !admitted, p.IPv6: // IPv6 admits only replies and published ports from outside (networks.md).
		return forbidden
	case !isMachine && w.overlapsCluster(p.From) && !s.grants(0, p):
		return forbidden
	case !isMachine && from == to && w.inManagedNetworks(Source{FromContainer, p.To}): // One host's bridges stay apart, as in Docker.
		return forbidden
	case isMachine && w.entryNode(p) != to: // A tunnel carries only the cluster's own sources.
		return forbidden
	case w.Nodes[to].Firewall || !isMachine && w.Nodes[from].Firewall: // The firewall needs a rule for this source.
		return unspecified
	case isMachine:
		return w.inContainer(p, w.ownAddress(p.From))
	}
	return w.inContainer(p, w.hostOrigin(p, s)) // Docker masquerades the container.
}

// entryNode returns the node to which a stranger or a neighbor routes the cluster's addresses.
func (w *World) entryNode(p Path) int {
	switch {
	case p.From.Kind == FromNeighbor:
		return p.From.Index
	case w.Kind(w.Host(p)) == Public:
		return w.Host(p)
	}
	return 0
}
