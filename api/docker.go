package api

import "net/netip"

// DockerNetworkSpec is a request to make one of a node's Docker networks part of a Stellar network.
type DockerNetworkSpec struct {
	Name    string `json:"name"` // the name of the Docker network
	Network string `json:"network"`
	// Labels and Options are set on the Docker network in addition to Stellar's own labels and options.
	Labels  map[string]string `json:"labels,omitempty"`
	Options map[string]string `json:"options,omitempty"`
	// Obstacle says why Stellar cannot manage the Docker network. It is empty if the caller knows of no such reason.
	Obstacle string `json:"obstacle,omitempty"`
	// External means that the caller uses the network but does not define it. An existing managed network is then left
	// unchanged.
	External bool `json:"external,omitempty"`
}

// DockerAction says what a DockerConversion does to its networks.
type DockerAction string

const (
	// DockerManage creates or updates each Docker network as a managed network, which takes its addresses from a Stellar
	// network. It skips an existing plain network, and any other that Stellar cannot manage; see DockerNetworkOutcome.Obstacle.
	DockerManage DockerAction = "manage"
	// DockerRelease removes managed networks that no container uses. A network that is marked External is not removed,
	// but converted to an ordinary Docker network.
	DockerRelease DockerAction = "release"
	// DockerRevert restores the original settings of managed networks. If the request lists no networks, all managed
	// networks are reverted.
	DockerRevert DockerAction = "revert"
)

// DockerConversion is a request to change Docker networks on the agent's node. The agent restarts the containers in
// these networks where necessary.
type DockerConversion struct {
	Action   DockerAction
	Networks []DockerNetworkSpec
	// Declared maps each network's name to its definition in the compose file, encoded as the JSON body of Docker's
	// POST /networks/create.
	Declared map[string]string
	// HostNetworkID identifies the caller's Docker daemon by the ID of its "host" network. If it is set and the agent
	// uses a different daemon, the call fails.
	HostNetworkID string
	// DryRun predicts the result, and changes nothing.
	DryRun bool
	// ReplaceableMACs lists the names of containers whose fixed MAC address the conversion may discard. See
	// DockerNetworkOutcome.UncertainMACs.
	ReplaceableMACs []string
}

// DockerProgress is a message about a DockerConversion in progress.
type DockerProgress struct {
	Message   string // a routine step that begins, such as "stop shop-db-1"
	IsWarning bool   // Message describes a delay instead.
}

// DockerConversionResult is the answer to a DockerConversion.
type DockerConversionResult struct {
	Networks []DockerNetworkOutcome `json:"networks"`
	// Failures describe the containers that Docker could not connect or start again.
	Failures []string `json:"failures,omitempty"`
	// Placeholders lists the names of empty Docker networks that stand in for replaced networks. A container that still
	// refers to a replaced network by ID cannot start without the placeholder.
	Placeholders []string `json:"placeholders,omitempty"`
}

// DockerNetworkOutcome describes one Docker network after a DockerConversion.
type DockerNetworkOutcome struct {
	Name    string `json:"name"`
	Managed bool   `json:"managed"`
	// Changed is true if the call has created, replaced or removed the network. It is also true if Obstacle differs
	// from the value that the agent had recorded.
	Changed bool `json:"changed"`
	// Obstacle says why Stellar cannot manage the network.
	Obstacle string `json:"obstacle,omitempty"`
	// Blocked says why a network that needed to be replaced was left unchanged.
	Blocked string `json:"blocked,omitempty"`
	// BlockedHint says what the user can do about Blocked. It may be empty.
	BlockedHint string `json:"blockedHint,omitempty"`
	// Subnet is the network's subnet after the call. FormerSubnet is its subnet before the call. OriginalSubnet is the
	// subnet that it had before Stellar converted it. An unknown subnet is the zero Prefix.
	Subnet         netip.Prefix `json:"subnet,omitzero"`
	FormerSubnet   netip.Prefix `json:"formerSubnet,omitzero"`
	OriginalSubnet netip.Prefix `json:"originalSubnet,omitzero"`
	// Restarts lists the containers that are restarted in order to replace the network.
	Restarts []DockerContainer `json:"restarts,omitempty"`
	// OldRange and NewRange are set by a dry run for a network that is about to join the cluster. OldRange is the
	// network's current subnet, or Docker's address pool if there is no subnet yet. NewRange is the Stellar network's
	// prefix, or the range from which it will be allocated.
	OldRange netip.Prefix `json:"oldRange,omitzero"`
	NewRange netip.Prefix `json:"newRange,omitzero"`
	// UncertainMACs holds fixed MAC addresses that the user may never have chosen, keyed by container name. Such an
	// address can come from an updater like Watchtower. When the updater recreates a container, it copies the address
	// that Docker generated and makes it a fixed address.
	//
	// The field is set only for a managed network whose replacement is blocked.
	UncertainMACs map[string]string `json:"uncertainMACs,omitempty"`
}

// DockerContainer identifies a Docker container.
type DockerContainer struct {
	Name    string `json:"name"`
	Project string `json:"project,omitempty"` // the container's compose project
}
