package scenario

// ConnectedSeeds are the fixed seeds for GenerateConnected. TestConnectedSeedsCoverEverything lists what they contain.
var ConnectedSeeds = []uint64{587, 740, 1268}

// GenerateConnected is like Generate, but each node with Docker creates its own Docker networks and connects them with
// `stellar docker connect`. A cluster that starts on the old release has no such node.
func GenerateConnected(seed uint64, events int) Scenario { return generate(seed, events, true) }

// InConnectedNetworks reports whether a container has Stellar's interfaces beside those of Docker's networks.
func (w *World) InConnectedNetworks(container int) bool {
	return w.ConnectsBridges && w.Containers[container].Client == DockerBridge
}

// leavesByDocker reports whether a path to a container's address leaves its source by Docker's default route, because
// no Stellar interface of the source leads to that network. The source then counts as one of Docker's other containers
// (connected-networks.md).
func (w *World) leavesByDocker(p Path, s Settings) bool {
	if p.IPv6 || p.From.Kind != FromContainer || !w.InConnectedNetworks(p.From.Index) {
		return false
	}
	return !w.internal(p.From) && w.via(p.From, p.Network, s) < 0
}
