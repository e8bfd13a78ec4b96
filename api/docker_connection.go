package api

// DockerNetworkState says whether and how a Docker network belongs to a Stellar network.
type DockerNetworkState string

const (
	// DockerPlain is the state of a Docker network that belongs to no Stellar network.
	DockerPlain DockerNetworkState = "plain"
	// DockerConnected is the state of an ordinary Docker network that is connected to a Stellar network. Each of its
	// containers has two interfaces: one from Docker and one from Stellar.
	DockerConnected DockerNetworkState = "connected"
	// DockerManaged is the state of a Docker network that the agent has created. Its containers get their addresses
	// from a Stellar network's range.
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

// DockerConnection is a request to connect Docker networks on the agent's node to Stellar networks. The agent creates
// a Docker network that is missing, if the cluster has its Stellar network.
type DockerConnection struct {
	// Networks lists the networks. Only the fields Name and Network are used.
	Networks []DockerNetworkSpec
	// Declared, HostNetworkID and DryRun have the same meaning as in DockerConversion.
	Declared      map[string]string
	HostNetworkID string
	DryRun        bool
	// Join permits connecting a network whose compose project also runs on other nodes.
	Join bool
	// ForCompose is true if the caller is about to start a compose project. The agent then allows for the steps that
	// the caller or compose will take:
	//   - It creates no Stellar networks, because the caller does that.
	//   - It accepts a missing Docker network, because compose will create it.
	//   - It tolerates a rejected container, because compose may replace it.
	//   - In a dry run, it accepts a managed Docker network, which normally cannot be connected. The caller will first
	//     convert that network to an ordinary one.
	ForCompose bool
}

// DockerDisconnection is a request to disconnect Docker networks on the agent's node from their Stellar networks.
type DockerDisconnection struct {
	// Networks selects the Docker networks to disconnect, by their Name field. An empty list selects all connected
	// networks.
	//
	// The only other field that is used is Network, which is optional and matters for retries. Without a cluster
	// leader, a request disconnects the Docker network but cannot take the node out of the Stellar network. To finish
	// that step, the retry must give the Stellar network's name in Network.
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

// DockerConnectionOutcome describes one Docker network after a request to connect or disconnect it. After a
// disconnection, DockerNetwork.Network still holds the name of the Stellar network that it was connected to.
type DockerConnectionOutcome struct {
	DockerNetwork
	// Changed means that the call has connected or disconnected the network.
	Changed bool `json:"changed"`
	// Created means that the call has created the Docker network, because the cluster had the network and Docker did not.
	Created bool `json:"created,omitempty"`
	// OtherNodes lists the other nodes that have a subnet in the Stellar network.
	OtherNodes []string `json:"otherNodes,omitempty"`
	// Discovery means that the Stellar network lists its containers and their labels for proxies.
	Discovery bool `json:"discovery,omitempty"`
}
