package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/engine/docker/dockerstate"
)

const (
	// composeNetworkLabel has the key of a network in its compose file. Compose uses a network that has only this label
	// of its own, and `docker compose down` leaves it.
	composeNetworkLabel = "com.docker.compose.network"
	composeProjectLabel = "com.docker.compose.project"
	mtuOption           = "com.docker.network.driver.mtu"
	// secondInterfaceLabel is the label of a network in the compose file by which it stays Docker's own.
	secondInterfaceLabel = "stellar.io/second-interface"
)

// network is what `docker network inspect` prints.
type network struct {
	ID, Name, Driver     string
	Internal, EnableIPv6 bool
	IPAM                 struct {
		Config []struct{ Subnet, IPRange string }
	}
	Options, Labels map[string]string
}

// isPart reports whether the agent has created the network as its part of one of Stellar.
func (n network) isPart() bool {
	return n.Labels[labels.Network] != "" && n.Options["com.docker.network.bridge.name"] == dockerstate.BridgeName(n.Name)
}

// specFor returns the request for a network of the file.
func specFor(p *compose.Project, n compose.Network) api.DockerNetworkSpec {
	c := p.Networks[n.Key]
	spec := api.DockerNetworkSpec{Name: n.Source, Network: n.Name, External: c.External}
	if !c.External {
		spec.Labels, spec.Options = map[string]string{composeNetworkLabel: n.Key}, c.DriverOpts
		maps.Copy(spec.Labels, c.Labels)
	}
	fixed := slices.ContainsFunc(slices.Collect(maps.Values(p.Services)), func(s compose.ServiceConfig) bool { return s.Networks[n.Key].IPv4Address != "" })
	switch {
	case c.Labels[secondInterfaceLabel] == "true":
		spec.Obstacle = "it has the label " + secondInterfaceLabel
	case c.Driver != "" && c.Driver != "bridge":
		spec.Obstacle = "it has the driver " + c.Driver
	case len(c.IPAM.Config) > 0 || c.IPAM.Driver != "" && c.IPAM.Driver != "default":
		spec.Obstacle = "it has its own ipam"
	case c.EnableIPv6 || c.EnableIPv4 != nil && !*c.EnableIPv4:
		spec.Obstacle = "it has IPv6"
	case fixed:
		spec.Obstacle = "a service has a fixed address in it"
	default:
		spec.Obstacle = optionObstacle(c.DriverOpts)
	}
	return spec
}

// optionObstacle names an option that a part of Stellar's network cannot have; "" if there is none.
func optionObstacle(options map[string]string) string {
	for _, key := range slices.Sorted(maps.Keys(options)) {
		if !slices.Contains([]string{mtuOption, "com.docker.network.bridge.host_binding_ipv4", "com.docker.network.enable_ipv4", "com.docker.network.enable_ipv6"}, key) {
			return "it has the option " + key
		}
	}
	return ""
}

// dockerPools are the ranges from which Docker picks subnets by default.
var dockerPools = []netip.Prefix{netip.MustParsePrefix("172.16.0.0/12"), netip.MustParsePrefix("192.168.0.0/16")}

// externalObstacle says why a network that the user has created must stay as it is; "" if it has only Docker's defaults.
func (n network) externalObstacle() string {
	for _, pool := range n.IPAM.Config {
		subnet, _ := netip.ParsePrefix(pool.Subnet) // an invalid one is in no pool
		if picked := subnet.Bits() == 16 || subnet.Bits() == 20; !n.EnableIPv6 && (!picked || pool.IPRange != "" || !slices.ContainsFunc(dockerPools, subnet.Overlaps)) {
			return "it has its own subnet"
		}
	}
	switch {
	case n.Driver != "bridge":
		return "it has the driver " + n.Driver
	case n.EnableIPv6:
		return "it has IPv6"
	}
	return optionObstacle(n.Options)
}

// inspectNetwork returns Docker's network with exactly this name.
func (c *Compose) inspectNetwork(ctx context.Context, name string) (n network, err error) {
	out, err := c.docker(ctx, "network", "inspect", "--format", "{{json .}}", "--", name)
	if err != nil {
		return n, err
	}
	return n, json.Unmarshal([]byte(out), &n)
}

// listedNetwork is a line of `docker network ls`.
type listedNetwork struct {
	internal bool
	partOf   string // the network of Stellar of which it is this machine's part; "" for none
}

// listNetworks returns Docker's networks by name.
func (c *Compose) listNetworks(ctx context.Context) (map[string]listedNetwork, error) {
	out, err := c.docker(ctx, "network", "ls", "--format", `{{.Name}} {{.Internal}} {{.Label "`+labels.Network+`"}}`)
	list := map[string]listedNetwork{}
	for line := range strings.Lines(out) {
		f := append(strings.Fields(line), "", "", "")
		list[f[0]] = listedNetwork{f[1] == "true", f[2]}
	}
	return list, err
}

// findParts sets Compose.parts. It needs no agent.
func (c *Compose) findParts(ctx context.Context) {
	list, _ := c.listNetworks(ctx) // the verb reports a dockerd that is down
	c.parts = partsOf(list)
}

func partsOf(list map[string]listedNetwork) map[string]string {
	parts := map[string]string{}
	for name, n := range list {
		if n.partOf != "" {
			parts[name] = n.partOf
		}
	}
	return parts
}

// joinNetwork makes a network of the file this machine's part of Stellar's, or says once why its services get a second interface.
// exists says that Docker has a network of its own with that name. It reports whether Docker has one now.
func (c *Compose) joinNetwork(ctx context.Context, cl *client.Client, n compose.Network, exists bool) (_ bool, err error) {
	spec := specFor(c.project, n)
	set := func() (api.DockerNetworkStatus, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engine.WaitTimeout)
		defer cancel()
		return cl.SetDockerNetwork(ctx, spec)
	}
	var old network
	var users []container
	if exists {
		if old, users, err = c.usersOf(ctx, n.Source); err != nil {
			return false, err
		}
		spec.Obstacle = cmp.Or(spec.Obstacle, c.useObstacle(spec, old, users))
	}
	status, err := set()
	if api.CodeOf(err) == api.CodeConflict { // the agent is of an earlier release
		return exists, nil
	}
	if err == nil && status.Outdated {
		if status.Changed && status.Obstacle != "" {
			c.sayStatus(n, status, old)
		}
		if !exists {
			if old, users, err = c.usersOf(ctx, n.Source); err != nil {
				return false, err
			}
		}
		err = c.replaceNetwork(ctx, old, users, func() (err error) {
			if status, err = set(); err != nil || status.Obstacle != "" {
				return errors.Join(err, c.createPlain(context.WithoutCancel(ctx), n))
			}
			status.Changed = true // the agent may have been faster than this call
			return nil
		})
		exists = true
	}
	if err == nil && status.Changed {
		c.sayStatus(n, status, old)
	}
	return exists || status.Obstacle == "", err
}

// useObstacle says why an existing network of Docker must not be replaced; "" if it may.
func (c *Compose) useObstacle(spec api.DockerNetworkSpec, old network, users []container) string {
	if old.isPart() {
		return ""
	}
	for _, user := range users {
		if user.Config.Labels[composeProjectLabel] != c.plan.Project {
			return "the container " + user.name() + " of another project uses it"
		}
	}
	if spec.External {
		return old.externalObstacle()
	}
	return ""
}

func (c *Compose) sayStatus(n compose.Network, status api.DockerNetworkStatus, old network) {
	switch {
	case status.Obstacle != "":
		c.env.Say("Services in %s get a second interface for other machines, because %s.", n.Source, status.Obstacle)
	case len(old.IPAM.Config) > 0 && old.IPAM.Config[0].Subnet != status.Subnet.String():
		c.env.Say("Network %s now has addresses in %s, in place of %s. Update the programs and firewall rules that trust addresses, such as a list of proxies.",
			n.Source, status.Subnet, old.IPAM.Config[0].Subnet)
	default:
		c.env.Say("Network %s has addresses in %s on all machines.", n.Source, status.Subnet)
	}
}

// createPlain creates a network of the file as Docker's own, so that its containers can start again.
func (c *Compose) createPlain(ctx context.Context, n compose.Network) error {
	config := c.project.Networks[n.Key]
	args := []string{"network", "create", "--internal=" + strconv.FormatBool(n.Internal), "--driver", cmp.Or(config.Driver, "bridge")}
	add := func(flag string, values ...string) {
		for _, value := range values {
			if value != "" {
				args = append(args, flag+"="+value)
			}
		}
	}
	pairs := func(m map[string]string) (list []string) {
		for key, value := range m {
			list = append(list, key+"="+value)
		}
		return list
	}
	if !config.External {
		add("--label", append(pairs(config.Labels), composeProjectLabel+"="+c.plan.Project, composeNetworkLabel+"="+n.Key)...)
	}
	if config.EnableIPv6 {
		add("--ipv6", "true")
	}
	add("--opt", pairs(config.DriverOpts)...)
	add("--ipam-driver", config.IPAM.Driver)
	for _, pool := range config.IPAM.Config {
		add("--subnet", pool.Subnet)
		add("--gateway", pool.Gateway)
		add("--ip-range", pool.IPRange)
		add("--aux-address", pairs(pool.AuxAddresses)...)
	}
	_, err := c.docker(ctx, append(args, "--", n.Source)...)
	return err
}
