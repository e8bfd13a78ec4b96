// Package compose puts a compose project on Stellar's networks without changing its files. It reads
// the command line and the output of `compose config`, and computes the project's networks and an
// override file with Stellar's labels. With nerdctl, Stellar's networks replace the engine's. With
// Docker they are added beside the engine's.
//
// The override is deterministic, because a container is recreated whenever the hash of its
// service changes. Only files.go and nerdctl_config.go read the file system.
package compose

import (
	"errors"
	"fmt"

	"go.yaml.in/yaml/v3"
)

// Project is the network-related part of what `compose config` prints. The engine has merged
// the files, substituted variables, expanded short forms and left out disabled profiles.
type Project struct {
	Name     string                   `yaml:"name"`
	Services map[string]serviceConfig `yaml:"services"`
	Networks map[string]networkConfig `yaml:"networks"`
	Volumes  map[string]struct{}      `yaml:"volumes"`
	// Profiles is the value of COMPOSE_PROFILES, if ProfilesProbe was among the files.
	Profiles string `yaml:"x-stellar-profiles"`
}

// ProfilesProbe is a compose file for Project.Profiles. nerdctl ignores that variable, which may come from .env.
const ProfilesProbe = `x-stellar-profiles: "${COMPOSE_PROFILES:-}"`

type serviceConfig struct {
	Image         string                    `yaml:"image"`
	Scale         *int                      `yaml:"scale"`
	Healthcheck   healthConfig              `yaml:"healthcheck"`
	Volumes       []mountConfig             `yaml:"volumes"`
	ContainerName string                    `yaml:"container_name"`
	Hostname      string                    `yaml:"hostname"`
	Profiles      []string                  `yaml:"profiles"`
	DependsOn     map[string]Dependency     `yaml:"depends_on"`
	Labels        map[string]string         `yaml:"labels"`
	Annotations   map[string]string         `yaml:"annotations"`
	NetworkMode   string                    `yaml:"network_mode"`
	Networks      map[string]serviceNetwork `yaml:"networks"`
	MACAddress    string                    `yaml:"mac_address"`
	Links         []string                  `yaml:"links"`
	ExternalLinks []string                  `yaml:"external_links"`
	DNS           []string                  `yaml:"dns"`
	Ports         []portConfig              `yaml:"ports"`
	Restart       string                    `yaml:"restart"`
	TTY           bool                      `yaml:"tty"`
	StdinOpen     bool                      `yaml:"stdin_open"`
	Deploy        struct {
		Replicas      *int `yaml:"replicas"`
		RestartPolicy *struct {
			Condition string `yaml:"condition"`
		} `yaml:"restart_policy"`
	} `yaml:"deploy"`
}

type mountConfig struct {
	Type   string `yaml:"type"`
	Source string `yaml:"source"`
	Target string `yaml:"target"`
}

// Dependency is an entry of depends_on.
type Dependency struct {
	Service   string `yaml:"-"`
	Condition string `yaml:"condition"`
	Required  bool   `yaml:"required"`
	Restart   bool   `yaml:"restart"` // the dependent service restarts with this one
}

// The conditions of a Dependency.
const (
	Started   = "service_started"
	Healthy   = "service_healthy"
	Completed = "service_completed_successfully"
)

type serviceNetwork struct {
	Aliases         []string          `yaml:"aliases"`
	Priority        int               `yaml:"priority"`
	GatewayPriority int               `yaml:"gw_priority"`
	IPv4Address     string            `yaml:"ipv4_address"`
	IPv6Address     string            `yaml:"ipv6_address"`
	MACAddress      string            `yaml:"mac_address"`
	InterfaceName   string            `yaml:"interface_name"`
	LinkLocalIPs    []string          `yaml:"link_local_ips"`
	DriverOpts      map[string]string `yaml:"driver_opts"`
	UseServiceName  *bool             `yaml:"use_service_name_alias"`
}

type networkConfig struct {
	Name       string            `yaml:"name"`
	External   bool              `yaml:"external"`
	Internal   bool              `yaml:"internal"`
	Driver     string            `yaml:"driver"`
	DriverOpts map[string]string `yaml:"driver_opts"`
	Labels     map[string]string `yaml:"labels"`
	EnableIPv4 *bool             `yaml:"enable_ipv4"`
	EnableIPv6 bool              `yaml:"enable_ipv6"`
	IPAM       struct {
		Driver  string            `yaml:"driver"`
		Options map[string]string `yaml:"options"`
		Config  []ipamPool        `yaml:"config"`
	} `yaml:"ipam"`
}

type ipamPool struct {
	Subnet       string            `yaml:"subnet"`
	Gateway      string            `yaml:"gateway"`
	IPRange      string            `yaml:"ip_range"`
	AuxAddresses map[string]string `yaml:"aux_addresses"`
}

// Parse reads the output of `compose config`.
func Parse(config []byte) (*Project, error) {
	var p Project
	if err := yaml.Unmarshal(config, &p); err != nil {
		return nil, fmt.Errorf("read the output of compose config: %w", err)
	}
	if p.Name == "" {
		return nil, errors.New("the output of compose config has no project name")
	}
	return &p, nil
}
