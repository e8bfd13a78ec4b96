package api

import "net/netip"

// DockerNetworkSpec asks for a network of a node's Docker to be that node's part of a network.
type DockerNetworkSpec struct {
	Name    string `json:"name"` // Docker's
	Network string `json:"network"`
	// Labels and Options are those of Docker's network besides Stellar's own.
	Labels  map[string]string `json:"labels,omitempty"`
	Options map[string]string `json:"options,omitempty"`
	// Obstacle says why it cannot be a part; "": the caller knows of none.
	Obstacle string `json:"obstacle,omitempty"`
	// External: the caller only uses the network, so a part that exists stays as it is.
	External bool `json:"external,omitempty"`
}

// DockerNetworkStatus is the answer to a DockerNetworkSpec.
type DockerNetworkStatus struct {
	// Obstacle says why Docker's network is no part; "": it is, or will be. With an obstacle, containers need labels.
	Obstacle string
	// Outdated: Docker has a network of this name that the caller has to remove. Then it repeats the call.
	Outdated bool
	// Changed: the call has created Docker's network, or recorded another obstacle.
	Changed bool
	Subnet  netip.Prefix // of Docker's network, if there is no obstacle
}
