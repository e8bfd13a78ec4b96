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

// DockerAction says what a DockerConversion does to its networks.
type DockerAction string

const (
	// DockerManage gives each Docker network the addresses of its Stellar network, unless there is an obstacle.
	// Such a Docker network is called managed.
	DockerManage DockerAction = "manage"
	// DockerRelease removes managed networks that no container uses. An external network becomes plain instead.
	DockerRelease DockerAction = "release"
	// DockerRevert gives managed networks their original settings. Without a list of networks it reverts all.
	DockerRevert DockerAction = "revert"
)

// DockerConversion asks the agent to change networks of its node's Docker, and to restart their containers where necessary.
type DockerConversion struct {
	Action   DockerAction
	Networks []DockerNetworkSpec
	// Declared has, by name, the networks as their compose file declares them, in the JSON of Docker's POST /networks/create.
	Declared map[string]string
	// HostNetworkID is the ID of the network "host" of the caller's Docker, which differs between daemons. If it is
	// set and the agent uses another daemon, the call fails.
	HostNetworkID string
	// DryRun predicts the result, and changes nothing.
	DryRun bool
	// ReplaceableMACs names the containers that may lose their DockerNetworkOutcome.UncertainMACs.
	ReplaceableMACs []string
}

// DockerConversionResult is the answer to a DockerConversion.
type DockerConversionResult struct {
	Networks []DockerNetworkOutcome `json:"networks"`
	// Failures describe the containers that Docker could not connect or start again.
	Failures []string `json:"failures,omitempty"`
	// Placeholders are the names of empty Docker networks. Containers that refer to a replaced network by its ID need them to start.
	Placeholders []string `json:"placeholders,omitempty"`
}

// DockerNetworkOutcome describes one Docker network after a DockerConversion.
type DockerNetworkOutcome struct {
	Name    string `json:"name"`
	Managed bool   `json:"managed"`
	// Changed means that the call has created, replaced or removed the network, or that the obstacle differs from the recorded one.
	Changed bool `json:"changed"`
	// Obstacle says why the network is plain.
	Obstacle string `json:"obstacle,omitempty"`
	// Blocked says why the network has stayed as it was, although the call needed its replacement.
	Blocked string `json:"blocked,omitempty"`
	// Subnet is the network's subnet after the call, FormerSubnet before the call, and OriginalSubnet before Stellar
	// converted the network. Each is invalid if it is not known.
	Subnet         netip.Prefix `json:"subnet,omitzero"`
	FormerSubnet   netip.Prefix `json:"formerSubnet,omitzero"`
	OriginalSubnet netip.Prefix `json:"originalSubnet,omitzero"`
	// Restarts are the containers that the network's replacement stops and starts.
	Restarts []DockerContainer `json:"restarts,omitempty"`
	// OldRange and NewRange are set by a dry run that gives a network addresses of Stellar. OldRange is the subnet that
	// Docker has given the network, or else the pool from which Docker would pick it. NewRange is Subnet, or else the
	// range from which that subnet will come.
	OldRange netip.Prefix `json:"oldRange,omitzero"`
	NewRange netip.Prefix `json:"newRange,omitzero"`
	// FirewallRules describe the host's rules that cover OldRange and not NewRange.
	FirewallRules []string `json:"firewallRules,omitempty"`
	// UncertainMACs maps container names to fixed MAC addresses that Docker, and not the user, may have chosen. An updater
	// such as Watchtower turns a generated address into a fixed address when it recreates a container. The field is set
	// only for a managed network whose replacement is blocked.
	UncertainMACs map[string]string `json:"uncertainMACs,omitempty"`
}

// DockerContainer names a container of Docker.
type DockerContainer struct {
	Name    string `json:"name"`
	Project string `json:"project,omitempty"` // its compose project
}
