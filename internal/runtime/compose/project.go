// Package compose puts a compose project on Stellar's networks without changing its files. It reads
// the command line and the output of `compose config`, and computes the project's networks and an
// override file with Stellar's labels. With nerdctl, Stellar's networks replace the engine's. With
// Docker they are added beside the engine's.
//
// The override is deterministic, because an engine recreates a container whenever the hash of its
// service changes. Only files.go and namespace.go read the file system.
package compose

import (
	"crypto/sha256"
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
}

type serviceConfig struct {
	ContainerName string                    `yaml:"container_name"`
	Hostname      string                    `yaml:"hostname"`
	Profiles      []string                  `yaml:"profiles"`
	DependsOn     map[string]dependency     `yaml:"depends_on"`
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
		RestartPolicy *struct{} `yaml:"restart_policy"`
	} `yaml:"deploy"`

	digest string // of all its attributes, also those that are not decoded
}

type dependency struct {
	Condition string `yaml:"condition"`
}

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

// UnmarshalYAML decodes a service and computes its digest.
func (s *serviceConfig) UnmarshalYAML(node *yaml.Node) error {
	type plain serviceConfig
	if err := node.Decode((*plain)(s)); err != nil {
		return err
	}
	h := sha256.New()
	var add func(*yaml.Node)
	add = func(n *yaml.Node) {
		fmt.Fprintf(h, "%q%d;", n.Value, len(n.Content))
		for _, child := range n.Content {
			add(child)
		}
	}
	add(node)
	s.digest = fmt.Sprintf("%.8x", h.Sum(nil))
	return nil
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
