package api

import "net/netip"

// ProjectSpec asks for the networks of a compose project on this node.
type ProjectSpec struct {
	Name      string // as compose spells it: lower-case letters, digits, dashes and underscores
	Namespace string // the containerd namespace of its containers; empty: "default"
	Join      bool   // take part in a project that runs on another node
	Networks  []ProjectNetwork
}

// ProjectNetwork is one network of a project.
type ProjectNetwork struct {
	Name     string // a valid network name, unique in the cluster
	Internal bool
	// Subnet makes the network belong wholly to this node. Zero: the cluster picks prefixes.
	Subnet  netip.Prefix
	Gateway netip.Addr   // optional, in Subnet: no container gets this address
	IPRange netip.Prefix // optional, in Subnet: containers without a fixed address get theirs from it
}

// ProjectUp is the result of bringing up a project's networks.
type ProjectUp struct {
	Added   []string `json:"added"`   // networks in which this node took no part before the call
	Notices []string `json:"notices"` // for the user: consequences that the request did not name
}

// ProjectDown is the result of leaving a project's networks.
type ProjectDown struct {
	Left []string `json:"left"` // networks that this node has left
	Kept []string `json:"kept"` // networks in which this node still has containers
}
