package scenario

import "slices"

// ConnectedSeeds are the fixed seeds for GenerateConnected. TestConnectedSeedsCoverEverything lists what they contain.
var ConnectedSeeds = []uint64{587, 740, 1268, 39}

// GenerateConnected is like Generate, but each node with Docker creates its own Docker networks and connects them with
// `stellar docker connect`. A cluster that starts on the old release has no such node.
//
// If a node that is no server has a container in connected networks, the scenario ends with that node's Rejoin and Replace.
func GenerateConnected(seed uint64, events int) Scenario {
	s := generate(seed, events, true)
	w := s.Start
	for _, e := range s.Events {
		w = w.After(e)
	}
	for i, c := range w.Containers {
		if n := w.Nodes[c.Node]; !w.InConnectedNetworks(i) || !n.Member || n.Server {
			continue
		}
		if w.Fault.Kind != "" {
			s.Events = append(s.Events, Event{Kind: Repair, Node: w.Fault.Node})
		}
		s.Events = append(s.Events, Event{Kind: Rejoin, Node: c.Node}, Event{Kind: Replace, Node: c.Node})
		break
	}
	return s
}

// InConnectedNetworks reports whether a container is in connected Docker networks.
func (w *World) InConnectedNetworks(container int) bool {
	c := w.Containers[container]
	return c.Client == DockerBridge && w.Networks[c.Networks[0]].Docker == Connected
}

func (w *World) inManagedNetworks(s Source) bool {
	return w.Bridged(s) && !w.InConnectedNetworks(s.Index)
}

// hasSecondInterface reports whether a source has Stellar's interfaces in addition to Docker's, which have its default route.
func (w *World) hasSecondInterface(s Source) bool {
	return s.Kind == FromContainer && (w.InConnectedNetworks(s.Index) || w.Containers[s.Index].Client == DockerPlain)
}

// isInManagedSubnet reports whether an address is in the subnet of a managed network of a node's Docker.
func (w *World) isInManagedSubnet(o Origin, node int) bool {
	if o.At != AtContainer || !w.HasBridges(node) {
		return false
	}
	network := w.Networks[o.Network]
	return network.Docker == Managed && !network.Internal
}

// overlapsCluster reports whether a source's Docker address is on docker0 and inside the cluster's range. The isolation
// takes such an address for a member of `default`, so any other network needs a grant besides its --allow-from.
func (w *World) overlapsCluster(s Source) bool {
	onDocker0 := s.Kind == FromGuest || w.Containers[s.Index].Client == DockerPlain
	return onDocker0 && !w.Nodes[w.NodeOf(s)].MovesDocker0
}

// isOwnBridge reports whether a path leads to the gateway of one of the sender's Docker networks.
func (w *World) isOwnBridge(p Path) bool {
	return p.At == AtBridge && w.Host(p) == w.NodeOf(p.From) && slices.Contains(w.networksOf(p.From), p.Network)
}

// routesByStellar reports whether a container with a second interface sends a path's packets through that interface.
func (w *World) routesByStellar(p Path, s Settings) bool {
	inClusterRange := p.At == AtContainer || p.At == AtCluster || p.At == AtBridge && w.Networks[p.Network].Docker == Managed
	switch {
	case p.IPv6:
		return true
	case p.At == AtLinkLocal: // That address is the gateway, except for `default` in mode bridge (internals/containers.md).
		return w.Nodes[w.NodeOf(p.From)].Mode != "bridge" || !slices.Equal(w.networksOf(p.From), []int{0})
	case !inClusterRange:
		return false
	}
	// The container has routes to its networks, and to those with a grant in either direction. The range of `default`
	// includes the ranges of the other networks.
	own := w.networksOf(p.From)
	hasRoute := func(to int) bool {
		return slices.Contains(own, to) || slices.ContainsFunc(s.Grants, func(g Grant) bool {
			return g.To == to && slices.Contains(own, g.From) || g.From == to && slices.Contains(own, g.To)
		})
	}
	return hasRoute(p.Network) || hasRoute(0)
}

// leavesByDocker reports whether a container with a second interface sends a path's packets by Docker's default route.
// It is then outside the cluster, as a guest is.
func (w *World) leavesByDocker(p Path, s Settings) bool {
	return w.hasSecondInterface(p.From) && !w.internal(p.From) && !w.routesByStellar(p, s)
}
