package api

// ContainerNetworks describes a container by the networks that it belongs to, whether or not it runs.
type ContainerNetworks struct {
	Node      string
	Local     bool // The container is on the node that answered the request.
	Name      string
	Namespace string // the containerd namespace, which is "moby" for Docker
	Container string // the container's ID
	// Project and Service are empty for a container that compose has not created.
	Project, Service string
	Running          bool
	OptedOut         bool // A label keeps the container out of all Stellar networks.

	Networks []string // its Stellar networks
	// PlainNetworks lists its user-defined Docker networks that are neither connected nor managed, by Docker's names.
	PlainNetworks []string
	// NetworkMode is "host", "bridge", "none" or "container:ID". It is empty for a container that was created in another
	// network.
	NetworkMode string
	// Detached means that the container was to share another container's network namespace, and is no longer in it.
	Detached bool
}

// DockerNetworkName is the name that a Stellar network has in one node's Docker.
type DockerNetworkName struct {
	Node, Network, Name string
}
