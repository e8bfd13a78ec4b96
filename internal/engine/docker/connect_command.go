package docker

import (
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/ipam"
)

// Connector runs the commands `stellar docker connect`, `disconnect` and `ls`.
type Connector struct {
	Env    *engine.Env
	Client *client.Client
	Docker string // the path of the Docker CLI, or "" if it is not installed
	DryRun bool
}

// ConnectionReport is the result of `stellar docker connect` or `disconnect`.
type ConnectionReport struct {
	api.DockerConnectionResult
	DryRun bool `json:"dryRun"`
}

// List returns the networks of this machine's Docker.
func (c Connector) List(ctx context.Context) ([]api.DockerNetwork, error) {
	return c.Client.ListDocker(ctx, c.hostNetworkID(ctx))
}

// hostNetworkID returns the ID of Docker's "host" network. The ID identifies the daemon that the user's docker CLI
// talks to.
//
// The result is "" if the CLI is missing or fails. The caller can still proceed, because the agent reads Docker's state
// directly.
func (c Connector) hostNetworkID(ctx context.Context) string {
	if c.Docker == "" {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, engine.CallTimeout)
	defer cancel()
	inDocker, err := listNetworks(ctx, c.Docker)
	if err != nil {
		return ""
	}
	return inDocker["host"].id
}

// Connect connects Docker networks. It asks for confirmation if the containers would become reachable from
// other machines' containers, or visible to proxies.
func (c Connector) Connect(ctx context.Context, names []string, join bool) (ConnectionReport, error) {
	call := api.DockerConnection{Networks: namedSpecs(names), HostNetworkID: c.hostNetworkID(ctx), Join: join, DryRun: true}
	plan, err := c.Client.ConnectDocker(ctx, call)
	if err != nil {
		return ConnectionReport{}, err
	}
	var actions []string
	exposure := engine.Exposure{}
	for _, n := range plan.Networks {
		if !n.Changed {
			continue
		}
		if others := strings.Join(n.OtherNodes, ", "); others != "" {
			c.Env.Say("The Stellar network %s is already on %s. Its containers and those of Docker's network %s will reach each other.", n.Network, others, n.Name)
			actions = append(actions, "share "+n.Name+" with "+others)
		}
		if n.Discovery {
			exposure.AddDocker(n.Network, n.DockerNetwork)
		}
	}
	actions = append(actions, exposure.Announce(c.Env)...)
	call.DryRun = false
	return c.carryOut(plan, actions, func() (api.DockerConnectionResult, error) { return c.Client.ConnectDocker(ctx, call) })
}

// Disconnect disconnects Docker networks. It asks for confirmation first.
func (c Connector) Disconnect(ctx context.Context, names []string) (ConnectionReport, error) {
	call := api.DockerDisconnection{Networks: namedSpecs(names), HostNetworkID: c.hostNetworkID(ctx), DryRun: true}
	plan, err := c.Client.DisconnectDocker(ctx, call)
	if err != nil {
		return ConnectionReport{}, err
	}
	for _, n := range plan.Networks {
		if !n.Discovery {
			continue
		}
		if err := warnDiscoveryReaders(ctx, c.Env, c.Client, c.Docker, n.Network); err != nil {
			c.Env.Warn("cannot tell whether a proxy reads the discovery socket of %s: %v", n.Network, err)
		}
	}
	call.DryRun = false
	return c.carryOut(plan, disconnectActions(plan), func() (api.DockerConnectionResult, error) { return c.Client.DisconnectDocker(ctx, call) })
}

// disconnectActions returns what the user must confirm before a disconnection.
func disconnectActions(plan api.DockerConnectionResult) (actions []string) {
	for _, n := range plan.Networks {
		if n.Changed {
			actions = append(actions, "disconnect "+n.Name+runningSuffix(n.DockerNetwork)+" from other machines")
		}
	}
	return actions
}

// carryOut prints the plan's notices, asks the user to confirm the actions, and then calls change() to apply the plan.
// In a dry run, it only prints the notices.
func (c Connector) carryOut(plan api.DockerConnectionResult, actions []string, change func() (api.DockerConnectionResult, error)) (ConnectionReport, error) {
	for _, notice := range plan.Notices {
		c.Env.Warn("%s", notice)
	}
	if c.DryRun {
		return ConnectionReport{DockerConnectionResult: plan, DryRun: true}, nil
	}
	if err := c.Env.ConfirmAll(actions); err != nil {
		return ConnectionReport{}, err
	}
	c.Env.Progress.Set("Waiting for the cluster and for the containers' interfaces")
	result, err := change()
	c.Env.Progress.Clear()
	for _, notice := range result.Notices {
		if !slices.Contains(plan.Notices, notice) {
			c.Env.Warn("%s", notice)
		}
	}
	return ConnectionReport{DockerConnectionResult: result}, err
}

// namedSpecs returns one spec for each distinct Docker network name. It derives the Stellar network's name in the same
// way as `stellar compose` does for an external network.
func namedSpecs(names []string) (specs []api.DockerNetworkSpec) {
	for i, name := range names {
		if slices.Contains(names[:i], name) {
			continue
		}
		spec := api.DockerNetworkSpec{Name: name, Network: compose.NetworkName(name)}
		if name == "stellar" {
			spec.Network = ipam.DefaultNetwork
		}
		specs = append(specs, spec)
	}
	return specs
}

// Describe explains the result to the user. It calls say once for each network.
func (r ConnectionReport) Describe(say func(format string, args ...any)) {
	verb := "is"
	if r.DryRun {
		verb = "would be"
	}
	for _, n := range r.Networks {
		alias, containers := clusterNameSuffix(n.DockerNetwork), runningSuffix(n.DockerNetwork)
		switch connected := n.State == api.DockerConnected; {
		case n.Created:
			say("Network %s %s created in Docker, and connected to the cluster%s%s.", n.Name, verb, alias, containers)
		case connected && n.Changed:
			say("Network %s %s connected to the cluster%s%s.", n.Name, verb, alias, containers)
		case connected:
			say("Network %s is already connected to the cluster%s.", n.Name, alias)
		case n.Changed:
			say("Network %s %s disconnected from the cluster%s.", n.Name, verb, containers)
		case n.Missing:
			say("Network %s is not connected, and Docker has no network with that name.", n.Name)
		default:
			say("Network %s is not connected.", n.Name)
		}
	}
}

// clusterNameSuffix gives the name that a Docker network has in the cluster, for a message. It returns "" if both names
// are the same.
func clusterNameSuffix(n api.DockerNetwork) string {
	if n.Network == n.Name {
		return ""
	}
	return " under the name " + n.Network
}

// runningSuffix lists a network's running containers in parentheses, for a message. It returns "" if there are none.
func runningSuffix(n api.DockerNetwork) string {
	if len(n.Containers) == 0 {
		return ""
	}
	return " (containers: " + strings.Join(n.Containers, ", ") + ")"
}
