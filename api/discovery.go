package api

// DiscoverySocket describes a Docker-compatible API socket that lists the containers of one network.
type DiscoverySocket struct {
	Path       string                `json:"path"`
	Containers []DiscoveredContainer `json:"containers"`
	// Problems lists the reasons why the socket's container list is incomplete or may be out of date.
	Problems []string `json:"problems,omitempty"`
	// LeftOut lists the containers that the socket omits even though they have labels for a proxy.
	LeftOut []DiscoveredContainer `json:"leftOut,omitempty"`
	// Routes lists the routers of the containers with the label traefik.enable=true.
	Routes []ProxyRoute `json:"routes,omitempty"`
	// Notes names the routers that depend on the configuration of the Traefik that reads the socket.
	Notes []string `json:"notes,omitempty"`
}

// DiscoveredContainer is a container that a DiscoverySocket lists or leaves out.
type DiscoveredContainer struct {
	Node  string `json:"node"`
	Name  string `json:"name"`
	State string `json:"state"` // Docker's name for the state, such as "running" or "exited"
}
