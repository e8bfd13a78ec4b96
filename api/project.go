package api

import "net/netip"

// ProjectSpec asks for the networks of a compose project on this node.
type ProjectSpec struct {
	Name      string // the compose project name: lower-case letters, digits, dashes and underscores
	Namespace string // the containerd namespace of the containers; defaults to "default"
	Join      bool   // allow joining a project that already runs on another node
	Networks  []ProjectNetwork
}

// ProjectNetwork is one network of a project.
type ProjectNetwork struct {
	Name     string // a valid network name, unique in the cluster
	Internal bool
	// Subnet is an optional fixed subnet, which restricts the network to this node. If it is zero, the cluster picks
	// the addresses.
	Subnet  netip.Prefix
	Gateway netip.Addr   // an optional address in Subnet that is never given to a container
	IPRange netip.Prefix // an optional range in Subnet from which dynamic addresses are allocated
}

// ProjectUp is the result of bringing up a project's networks.
type ProjectUp struct {
	Added   []string `json:"added"`   // the networks that this node has newly joined
	Notices []string `json:"notices"` // side effects to report to the user
}

// ProjectDown is the result of leaving a project's networks.
type ProjectDown struct {
	Left []string `json:"left"` // networks that this node has left
	Kept []string `json:"kept"` // networks in which this node still has containers
}

// Placement describes the services of a compose project on one node. Its lists are sorted.
type Placement struct {
	Project string `json:"project"`
	Node    string `json:"node,omitempty"`
	NodeID  string `json:"nodeId,omitempty"`
	Local   bool   `json:"local,omitempty"` // Node is the node that answered the request
	// Recorded is false if the node has no record of the project, for example because an earlier release started it.
	// Services is then inferred from Running.
	Recorded bool `json:"recorded,omitempty"`
	Joined   bool `json:"joined,omitempty"` // the project is, or was, on other nodes too
	Up       bool `json:"up,omitempty"`     // the node holds a subnet of one of the project's networks
	// JoinedWith holds the IDs of the nodes with which this node has made the project one. It is empty if an earlier
	// release has split the project.
	JoinedWith []string `json:"joinedWith,omitempty"`

	Services []string `json:"services,omitempty"` // the services assigned to the node, running or not
	Named    []string `json:"named,omitempty"`    // the services that the user named explicitly
	Volumes  []string `json:"volumes,omitempty"`  // the services that keep data in a volume
	Running  []string `json:"running,omitempty"`  // services whose containers have an address
	Networks []string `json:"networks,omitempty"` // the networks of the running services
	Uses     []string `json:"uses,omitempty"`     // other projects whose networks this project uses
	Removed  []string `json:"removed,omitempty"`  // services that the user has removed from the node; set only if Local

	// Source is set only for the local node, and only after `stellar compose` has recorded it.
	Source *ProjectSource `json:"source,omitempty"`
}

// ProjectSource describes the compose files from which `stellar compose` last started a project. It is not replicated to
// other nodes.
type ProjectSource struct {
	// Storage records which service uses which writable storage. Each key is a volume name or an absolute host path,
	// and the value is a service that mounts it. The agent uses the map to recognize a renamed service by its data.
	Storage map[string]string `json:"storage,omitempty"`
	// Hazards lists the warnings that the user has already accepted. They concern splitting the project across nodes.
	// `stellar compose up` prints them again, but does not ask for confirmation.
	Hazards []string `json:"hazards,omitempty"`
	// Unpublished lists the node's present and removed services that publish no port at all of its addresses. Before one
	// of them does, `stellar compose up` may ask. An older agent ignores the field, so only a service that is new to the
	// node gets that question.
	Unpublished []string `json:"unpublished,omitempty"`
	// Discovered lists, as NETWORK/SERVICE, the services that a network's discovery has shown to proxies. `stellar compose up`
	// does not ask about them again.
	Discovered []string `json:"discovered,omitempty"`
	// Docker is nil if nerdctl runs the project, or if a compose file was read from a pipe.
	Docker *ComposeFiles `json:"docker,omitempty"`
}

// ComposeFiles says where `docker compose` finds a project. All paths are absolute.
type ComposeFiles struct {
	Directory string   `json:"directory"`
	Files     []string `json:"files"`              // the user's compose files
	EnvFiles  []string `json:"envFiles,omitempty"` // given with --env-file
	Override  string   `json:"override,omitempty"` // Stellar's saved override; empty if the project has none
	// Command is a shell command that runs `stellar compose` on the project, without a verb. It is only shown in hints.
	Command string `json:"command"`
}

// PlacementChange changes this node's Placement of a project.
type PlacementChange struct {
	Project string
	Replace bool // clear the recorded services before applying Add
	Joined  bool // mark the project as joined; false leaves the mark unchanged
	// JoinedWith lists the node IDs to add to Placement.JoinedWith.
	JoinedWith []string
	// Add lists the services to assign to this node. Named lists the services in Add that the user named explicitly, and
	// Volumes lists the services that keep data in a volume. The three lists are added to Placement.Services, Placement.Named
	// and Placement.Volumes respectively.
	Add, Named, Volumes []string
	Remove              []string
	Uses                []string       // projects to add to Placement.Uses
	Source              *ProjectSource // replaces the recorded source, unless it is nil
	// Forget deletes the node's whole record of the project. All other fields except Project are then ignored.
	Forget bool
}
