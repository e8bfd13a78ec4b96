package scenario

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

// InConnectedNetworks reports whether a container has Stellar's interfaces in addition to its Docker interfaces.
func (w *World) InConnectedNetworks(container int) bool {
	return w.ConnectsBridges && w.Containers[container].Client == DockerBridge
}

// leavesByDocker reports whether the source container sends the path's packets by Docker's default route, because none
// of its Stellar interfaces leads to the destination network. The rules under "Docker's other containers" in
// security.md then apply.
func (w *World) leavesByDocker(p Path, s Settings) bool {
	if p.IPv6 || p.From.Kind != FromContainer || !w.InConnectedNetworks(p.From.Index) {
		return false
	}
	return !w.internal(p.From) && w.via(p.From, p.Network, s) < 0
}
