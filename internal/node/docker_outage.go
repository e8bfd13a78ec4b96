package node

// DockerNetworksWithoutDaemon implements diagnose.Node.
func (n *Node) DockerNetworksWithoutDaemon() []string { return n.docker.NetworksWithoutDaemon() }
