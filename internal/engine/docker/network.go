package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
)

const (
	// composeNetworkLabel holds a network's key in the compose file. If this is the only compose label on a network,
	// `docker compose up` uses the network and `docker compose down` does not remove it.
	composeNetworkLabel = "com.docker.compose.network"
	// secondInterfaceLabel can be set to "true" on a network in the compose file. Compose then creates the Docker
	// network, and Stellar gives each container a second interface. By default, the agent creates a managed network.
	secondInterfaceLabel = "stellar.io/second-interface"
)

// specFor builds the request to manage one compose network. If the network cannot be managed,
// the Obstacle field says why. specFor does not check driver options; the agent checks them later.
func specFor(p *compose.Project, n compose.Network) api.DockerNetworkSpec {
	c := p.Networks[n.Key]
	spec := api.DockerNetworkSpec{Name: n.Source, Network: n.Name, External: c.External}
	if !c.External {
		spec.Labels, spec.Options = map[string]string{composeNetworkLabel: n.Key}, unescapeValues(c.DriverOpts)
		maps.Copy(spec.Labels, unescapeValues(c.Labels))
	}
	servicesAndJobs := slices.AppendSeq(slices.Collect(maps.Values(p.Services)), maps.Values(p.Jobs))
	fixed := slices.ContainsFunc(servicesAndJobs, func(s compose.ServiceConfig) bool { return s.Networks[n.Key].IPv4Address != "" })
	hasCustomIPAMDriver := c.IPAM.Driver != "" && c.IPAM.Driver != "default"
	disablesIPv4 := c.EnableIPv4 != nil && !*c.EnableIPv4
	switch {
	case c.Labels[secondInterfaceLabel] == "true":
		spec.Obstacle = "it has the label " + secondInterfaceLabel
	case c.Driver != "" && c.Driver != "bridge":
		spec.Obstacle = "it has the driver " + c.Driver
	case hasCustomIPAMDriver:
		spec.Obstacle = "it gets its addresses from the plugin " + c.IPAM.Driver
	case len(c.IPAM.Config) > 0:
		spec.Obstacle = "the compose file sets its subnet"
	case c.HasIPv6() || disablesIPv4:
		spec.Obstacle = "it has IPv6"
	case fixed:
		spec.Obstacle = "a service has a fixed address in it"
	}
	return spec
}

// declaration returns the JSON body that compose would send to Docker's API to create the network with this key.
func declaration(p *compose.Project, key string) (string, error) {
	type pool struct {
		Subnet, Gateway, IPRange string
		AuxAddresses             map[string]string `json:"AuxiliaryAddresses"`
	}
	var n struct {
		Driver                 string
		Internal               bool
		EnableIPv4, EnableIPv6 *bool
		Options, Labels        map[string]string
		IPAM                   struct {
			Driver  string
			Options map[string]string
			Config  []pool
		}
	}
	c := p.Networks[key]
	n.Driver, n.Internal, n.Options = cmp.Or(c.Driver, "bridge"), c.Internal, unescapeValues(c.DriverOpts)
	n.EnableIPv4, n.EnableIPv6 = c.EnableIPv4, c.EnableIPv6
	n.Labels = map[string]string{compose.ProjectLabel: p.Name, composeNetworkLabel: key}
	maps.Copy(n.Labels, unescapeValues(c.Labels))
	n.IPAM.Driver, n.IPAM.Options = c.IPAM.Driver, unescapeValues(c.IPAM.Options)
	for _, config := range c.IPAM.Config {
		n.IPAM.Config = append(n.IPAM.Config, pool(config))
	}
	text, err := json.Marshal(n)
	return string(text), err
}

// unescape undoes the doubling of dollar signs in the output of `docker compose config`.
func unescape(value string) string { return strings.ReplaceAll(value, "$$", "$") }

func unescapeValues(m map[string]string) map[string]string {
	m = maps.Clone(m)
	for key, value := range m {
		m[key] = unescape(value)
	}
	return m
}

// listedNetwork is a line of `docker network ls`.
type listedNetwork struct {
	id         string
	internal   bool
	project    string // the compose project that created the network; "" for none
	managedFor string // the corresponding Stellar network; "" unless the agent manages this network
}

// listNetworks returns Docker's networks by name.
func listNetworks(ctx context.Context, docker string) (map[string]listedNetwork, error) {
	const format = `{{.ID}}|{{.Internal}}|{{.Label "` + compose.ProjectLabel + `"}}|{{.Label "` + labels.Network + `"}}|{{.Name}}`
	out, err := engine.Client{docker}.Output(ctx, "network", "ls", "--no-trunc", "--format", format)
	list := map[string]listedNetwork{}
	for line := range strings.Lines(string(out)) {
		if f := strings.SplitN(strings.TrimSuffix(line, "\n"), "|", 5); len(f) == 5 {
			list[f[4]] = listedNetwork{id: f[0], internal: f[1] == "true", project: f[2], managedFor: f[3]}
		}
	}
	return list, err
}

// readNetworks lists Docker's networks, and stores them in c.inDocker and c.managed. After one successful call, further
// calls do nothing.
func (c *Compose) readNetworks(ctx context.Context) error {
	if c.inDocker != nil {
		return nil
	}
	list, err := listNetworks(ctx, c.path)
	if err == nil {
		c.inDocker, c.managed = list, managedNetworks(list)
	}
	return err
}

// findManaged fills c.managed from Docker's list of networks, without calling the agent. It fails only if ctx has ended.
func (c *Compose) findManaged(ctx context.Context) error {
	_ = c.readNetworks(ctx) // If dockerd is down, the compose command reports that later.
	return ctx.Err()
}

func managedNetworks(list map[string]listedNetwork) map[string]string {
	managed := map[string]string{}
	for name, n := range list {
		if n.managedFor != "" {
			managed[name] = n.managedFor
		}
	}
	return managed
}
