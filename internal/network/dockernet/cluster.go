package dockernet

import "net/netip"

// Cluster describes the node's Stellar networks and leases.
type Cluster struct {
	ID       string
	Networks map[string]StellarNetwork // by name
	Leases   []Lease
	// Bridges maps Linux bridge names to Stellar network names. It covers the Docker bridges that the agent has created
	// on this host. The value is "" if the bridge's addresses belong to none of this node's Stellar networks.
	Bridges map[string]string
	// Connected maps the name of each connected Docker network to its Stellar network, even if the connection is suspended.
	// Keeper.cluster sets this field.
	Connected map[string]string
}

// StellarNetwork is a network of the cluster, as seen from this node.
type StellarNetwork struct {
	Name    string
	Project string       // the compose project that owns the network, if any
	Subnet  netip.Prefix // this node's subnet; invalid if the node has none
	Prefix  netip.Prefix // the cluster-wide address range from which Subnet was allocated
	// Everywhere means that every node maintains a Docker network with this network's name and addresses. It is set by
	// `stellar network create --docker`.
	Everywhere bool
	Internal   bool
	// Obstacle says why this node cannot create a managed Docker network for the Stellar network. It is empty if
	// nothing prevents that.
	Obstacle string
}

func (s StellarNetwork) usable() bool { return s.Subnet.IsValid() && s.Obstacle == "" }

// Lease is an address that this node has given to a container.
type Lease struct {
	Addr      netip.Addr
	Container string // the container's ID
	Docker    bool   // Docker runs the container
}
