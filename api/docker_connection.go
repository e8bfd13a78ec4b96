package api

// DockerNetworkState says whether and how a Docker network belongs to a Stellar network.
type DockerNetworkState string

const (
	// DockerPlain is the state of a Docker network that belongs to no Stellar network.
	DockerPlain DockerNetworkState = "plain"
	// DockerConnected means that each container of the network has a Stellar interface beside Docker's interface.
	DockerConnected DockerNetworkState = "connected"
	// DockerManaged means that the agent has created the network with the addresses of a Stellar network.
	DockerManaged DockerNetworkState = "managed"
)

// DockerNetwork describes a Docker network on one node.
type DockerNetwork struct {
	Name    string             `json:"name"` // the name of the Docker network
	State   DockerNetworkState `json:"state"`
	Network string             `json:"network,omitempty"` // the name of the Stellar network
	// Missing is true if Docker currently has no network with this name. Stellar remembers a connection even after the
	// Docker network is removed.
	Missing bool `json:"missing,omitempty"`
	// Containers lists the names of the running containers in sorted order. Stopped lists the other containers.
	Containers []string `json:"containers,omitempty"`
	Stopped    []string `json:"stopped,omitempty"`
	// Sidecars lists the names of containers that use this network indirectly, by sharing another container's network
	// namespace.
	Sidecars []string `json:"sidecars,omitempty"`
	// Problem explains why the containers cannot reach other machines, and which command fixes that.
	Problem string `json:"problem,omitempty"`
}

// DockerConnection is a request to connect Docker networks on the agent's node to Stellar networks.
type DockerConnection struct {
	// Networks lists the networks. Only the fields Name and Network are used.
	Networks []DockerNetworkSpec
	// Declared, HostNetworkID and DryRun have the same meaning as in DockerConversion.
	Declared      map[string]string
	HostNetworkID string
	DryRun        bool
	// Join permits connecting a network whose compose project also runs on other nodes.
	Join bool
	// ForCompose is true if the call prepares the start of a compose project. The caller then creates the Stellar
	// networks itself, and compose creates any missing Docker networks afterwards.
	//
	// With ForCompose, a dry run also accepts a managed network, because the caller is about to convert it to an
	// ordinary Docker network.
	ForCompose bool
}

// DockerDisconnection is a request to disconnect Docker networks on the agent's node from their Stellar networks.
type DockerDisconnection struct {
	// Networks lists the networks. An empty list means all connected networks. Only the fields Name and Network are used.
	// Network is optional, and matters only for a retry. If an earlier call found no leader, the node is still in the
	// Stellar network, and the retry needs that network's name to leave it.
	Networks []DockerNetworkSpec
	// HostNetworkID and DryRun have the same meaning as in DockerConversion.
	HostNetworkID string
	DryRun        bool
}

// DockerConnectionResult is the answer to a DockerConnection or a DockerDisconnection.
type DockerConnectionResult struct {
	Networks []DockerConnectionOutcome `json:"networks"`
	// Notices tell the user about side effects of the request.
	Notices []string `json:"notices,omitempty"`
}

// DockerConnectionOutcome describes one Docker network after the call. After a disconnection, the field Network names
// the former Stellar network.
type DockerConnectionOutcome struct {
	DockerNetwork
	// Changed means that the call has connected or disconnected the network.
	Changed bool `json:"changed"`
	// OtherNodes lists the other nodes that have a subnet in the Stellar network.
	OtherNodes []string `json:"otherNodes,omitempty"`
	// Discovery means that the Stellar network lists its containers and their labels for proxies.
	Discovery bool `json:"discovery,omitempty"`
}
