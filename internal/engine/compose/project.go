// Package compose puts a compose project on Stellar's networks without changing the project's files. The package does
// the work that is common to Docker and nerdctl:
//   - It parses the command line and the output of `compose config`.
//   - It manages the project's networks.
//   - It computes Stellar's labels for each service.
//
// An Engine applies the labels through a compose override file. That file must be deterministic, because compose recreates a
// container whenever its configuration changes.
//
// The package runs in the CLI. Start with plan.go for the translation, and cluster.go for the calls to the agent.
package compose

import (
	"errors"
	"fmt"
	"time"

	"go.yaml.in/yaml/v3"

	"stellar.io/stellar/internal/base/workload"
)

// Project is the network-related part of what `compose config` prints. The engine has merged
// the files, substituted variables, expanded short forms and left out disabled profiles.
type Project struct {
	Name     string                   `yaml:"name"`
	Services map[string]ServiceConfig `yaml:"services"`
	Jobs     map[string]ServiceConfig `yaml:"jobs"`
	Networks map[string]NetworkConfig `yaml:"networks"`
	Volumes  map[string]SourceConfig  `yaml:"volumes"`
	Secrets  map[string]SourceConfig  `yaml:"secrets"`
	Configs  map[string]SourceConfig  `yaml:"configs"`
	// Profiles is the value of COMPOSE_PROFILES, which may come from .env. nerdctl ignores that variable. To read it,
	// Stellar passes nerdctl an extra compose file with `x-stellar-profiles: "${COMPOSE_PROFILES:-}"`.
	Profiles string `yaml:"x-stellar-profiles"`
}

// ServiceConfig is an entry of `services` or `jobs`.
type ServiceConfig struct {
	Image         string                    `yaml:"image"`
	Command       []string                  `yaml:"command"`
	Environment   map[string]string         `yaml:"environment"`
	Scale         *int                      `yaml:"scale"`
	Healthcheck   HealthConfig              `yaml:"healthcheck"`
	Volumes       []MountConfig             `yaml:"volumes"`
	VolumesFrom   []string                  `yaml:"volumes_from"`
	Secrets       []MountConfig             `yaml:"secrets"`
	Configs       []MountConfig             `yaml:"configs"`
	ContainerName string                    `yaml:"container_name"`
	Hostname      string                    `yaml:"hostname"`
	Profiles      []string                  `yaml:"profiles"`
	DependsOn     map[string]Dependency     `yaml:"depends_on"`
	Labels        map[string]string         `yaml:"labels"`
	Annotations   map[string]string         `yaml:"annotations"`
	NetworkMode   workload.NetworkMode      `yaml:"network_mode"`
	Networks      map[string]ServiceNetwork `yaml:"networks"`
	MACAddress    string                    `yaml:"mac_address"`
	Links         []string                  `yaml:"links"`
	ExternalLinks []string                  `yaml:"external_links"`
	DNS           []string                  `yaml:"dns"`
	Ports         []PortConfig              `yaml:"ports"`
	Restart       string                    `yaml:"restart"`
	TTY           bool                      `yaml:"tty"`
	StdinOpen     bool                      `yaml:"stdin_open"`
	Triggers      Triggers                  `yaml:"triggers"`
	Deploy        struct {
		Replicas      *int `yaml:"replicas"`
		RestartPolicy *struct {
			Condition string `yaml:"condition"`
		} `yaml:"restart_policy"`
	} `yaml:"deploy"`

	// Only the Docker engine sets this field.
	Keys map[string]any `yaml:"-"` // all keys of the service, including keys without a field above
}

// SourceConfig is an entry of the top-level `volumes`, `secrets` or `configs`.
type SourceConfig struct {
	Name       string            `yaml:"name"`
	File       string            `yaml:"file"`
	DriverOpts map[string]string `yaml:"driver_opts"`
}

// MountConfig is an item of a service's `volumes`, `secrets` or `configs`.
type MountConfig struct {
	Type     string `yaml:"type"`
	Source   string `yaml:"source"`
	Target   string `yaml:"target"`
	ReadOnly bool   `yaml:"read_only"`
}

// Dependency is an entry of depends_on.
type Dependency struct {
	Service   string `yaml:"-"`
	Condition string `yaml:"condition"`
	Required  bool   `yaml:"required"`
	Restart   bool   `yaml:"restart"` // restart the dependent service when the dependency restarts
}

// The conditions of a Dependency.
const (
	Started   = "service_started"
	Healthy   = "service_healthy"
	Completed = "service_completed_successfully"
)

// ServiceNetwork is an entry of a service's `networks`.
type ServiceNetwork struct {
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

// NetworkConfig is an entry of the top-level `networks`.
type NetworkConfig struct {
	Name       string            `yaml:"name"`
	External   bool              `yaml:"external"`
	Internal   bool              `yaml:"internal"`
	Driver     string            `yaml:"driver"`
	DriverOpts map[string]string `yaml:"driver_opts"`
	Labels     map[string]string `yaml:"labels"`
	EnableIPv4 *bool             `yaml:"enable_ipv4"`
	EnableIPv6 *bool             `yaml:"enable_ipv6"`
	IPAM       struct {
		Driver  string            `yaml:"driver"`
		Options map[string]string `yaml:"options"`
		Config  []Pool            `yaml:"config"`
	} `yaml:"ipam"`
}

// HasIPv6 reports whether the file enables IPv6.
func (c NetworkConfig) HasIPv6() bool { return c.EnableIPv6 != nil && *c.EnableIPv6 }

// Pool is an item of a network's `ipam.config`.
type Pool struct {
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

// HealthConfig is a service's `healthcheck`. It also decodes the JSON health check that nerdctl reads from an image.
type HealthConfig struct {
	Test          []string      `yaml:"test"`
	Disable       bool          `yaml:"disable"`
	Interval      time.Duration `yaml:"interval"`
	Timeout       time.Duration `yaml:"timeout"`
	Retries       int           `yaml:"retries"`
	StartPeriod   time.Duration `yaml:"start_period"`
	StartInterval time.Duration `yaml:"start_interval"`
}

// PortConfig is one item of `ports`. Target is a single port, because `nerdctl compose config` turns a range of
// container ports into one item per port.
type PortConfig struct {
	HostIP    string `yaml:"host_ip"`
	Published string `yaml:"published"` // the host port, a range of host ports to choose from, or "" for any port
	Target    int    `yaml:"target"`
	Protocol  string `yaml:"protocol"`
}
