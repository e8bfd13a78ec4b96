package docker

import (
	"context"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine/compose"
)

// joining is a plan for adding a command's Docker networks to the cluster. There are two ways to add a network:
//   - Converting recreates the network with Stellar's addresses. This is preferred, unless it would break something.
//   - Connecting leaves the network unchanged, and gives each container an additional Stellar interface.
type joining struct {
	networks []compose.Network       // the Stellar networks to create or join
	specs    []api.DockerNetworkSpec // all Docker networks that the command needs
	settings []setting               // see stakes.settings

	conversion api.DockerConversion
	outcomes   []api.DockerNetworkOutcome // the predicted outcomes of the conversion
	spared     []api.DockerNetworkOutcome // the predicted outcomes of the conversions that are skipped to avoid a loss
	restarted  []container                // the containers that any of these conversions would restart
	causes     map[string]string          // why a network is not converted, by Docker's name

	connection    api.DockerConnection
	connections   []api.DockerConnectionOutcome // the predicted outcomes of the connection
	unconnectable []compose.Network             // the networks whose options rule out a connection
}

// connect marks the named Docker network to be connected in place. `cause` explains why it is not converted.
func (j *joining) connect(name, cause string) {
	j.causes[name] = cause
	for _, s := range j.specs {
		if s.Name == name {
			j.connection.Networks = append(j.connection.Networks, s)
		}
	}
}

// converts reports whether the plan creates or replaces the named Docker network as a managed network.
func (j *joining) converts(name string) bool {
	return slices.ContainsFunc(j.outcomes, func(n api.DockerNetworkOutcome) bool { return n.Name == name && n.Managed && n.Changed })
}

func withoutSpec(specs []api.DockerNetworkSpec, name string) []api.DockerNetworkSpec {
	return slices.DeleteFunc(slices.Clone(specs), func(s api.DockerNetworkSpec) bool { return s.Name == name })
}

// joinNetworks creates the Stellar networks, and has the agent convert or connect Docker's networks. Nothing changes
// until the plan is approved. With --dry-run, it only updates c as if the plan had been carried out.
func (c *Compose) joinNetworks(ctx context.Context, cl *client.Client, services []string, networks []compose.Network) error {
	j, err := c.planConversion(ctx, cl, networks)
	if err != nil {
		return err
	}
	if err := c.planConnection(ctx, cl, j, services); err != nil {
		return err
	}
	exposure, err := c.exposure(ctx, cl, j, services)
	if err != nil {
		return err
	}
	unlabelled := c.droppingOldLabels(services, j.unconnectable)
	actions := c.announce(j, c.sayRecreations(ctx, services, unlabelled), exposure)
	actions = append(actions, c.gainedPorts(ctx, cl, j, services).Announce(c.env)...)
	if err := c.cluster.Approve(ctx, cl, j.networks, actions); err != nil {
		return err
	}
	if c.line.Switch("dry-run") {
		c.updateManaged(j.conversion, api.DockerConversionResult{Networks: j.outcomes})
	} else if err := c.carryOut(ctx, cl, j); err != nil {
		return err
	}
	for _, service := range unlabelled {
		delete(c.oldLabels, service)
	}
	return nil
}

// planConversion decides which networks to convert, and marks the other networks for connection.
func (c *Compose) planConversion(ctx context.Context, cl *client.Client, networks []compose.Network) (*joining, error) {
	call, err := conversionFor(c.project, networks, c.inDocker)
	if err != nil {
		return nil, err
	}
	plan, err := previewReplacingMACs(ctx, c.env, cl, c.path, &call)
	if err != nil {
		return nil, err
	}
	stakes, err := c.readStakes(ctx, plan)
	if err != nil {
		return nil, err
	}
	j := &joining{networks: networks, specs: call.Networks, settings: stakes.settings, restarted: stakes.restarted, conversion: call, causes: map[string]string{}}
	j.connection = api.DockerConnection{Declared: call.Declared, HostNetworkID: call.HostNetworkID, ForCompose: true}
	printsOverride := c.line.Verb == compose.OverrideVerb && c.line.Value("output") == "-"
	for _, n := range plan.Networks {
		mustNotRestart, loss := printsOverride && len(n.Restarts) > 0, ""
		if c.convertsPlainNetwork(n) {
			loss = stakes.reasonNotToConvert(n)
			if loss == "" && mustNotRestart {
				loss = "`override -o -` restarts no container"
			}
		}
		switch {
		case loss != "":
			j.conversion.Networks, j.spared = withoutSpec(j.conversion.Networks, n.Name), append(j.spared, n)
			j.connect(n.Name, loss)
		case n.Blocked != "":
			hint := n.BlockedHint
			if c.convertsPlainNetwork(n) {
				hint = "first type `" + c.connectCommand(n.Name) + "`, which restarts nothing"
			}
			return nil, api.Errorf(api.CodeConflict, "network %s needs new settings, but %s; nothing was changed", n.Name, n.Blocked).WithHint(hint)
		case mustNotRestart:
			c.env.Say("Network %s stays as it is. `stellar compose up -d` gives it new addresses, and restarts %s.", n.Name, containerNames(n.Restarts))
			j.conversion.Networks = withoutSpec(j.conversion.Networks, n.Name)
		default:
			j.outcomes = append(j.outcomes, n)
			if !n.Managed {
				j.connect(n.Name, n.Obstacle)
			}
		}
	}
	return j, nil
}

// planConnection sends j.connection to the agent as a dry run. It first moves the networks whose options rule out a
// connection to j.unconnectable. Such a network causes only a warning, so that the project still starts on this machine.
func (c *Compose) planConnection(ctx context.Context, cl *client.Client, j *joining, services []string) error {
	for _, n := range slices.Clone(j.networks) {
		if _, isMarked := j.causes[n.Source]; !isMarked {
			continue
		}
		cause, err := c.reasonNotToConnect(ctx, cl, j, n)
		if err != nil {
			return err
		}
		if cause == "" {
			if err := c.refuseChangedInternal(n); err != nil {
				return err
			}
			continue
		}
		j.unconnectable, j.connection.Networks = append(j.unconnectable, n), withoutSpec(j.connection.Networks, n.Source)
		if slices.ContainsFunc(services, func(service string) bool { return c.isLabelledFor(service, n.Name) }) {
			c.env.Warn("network %s cannot be connected, because %s; only its services with the label stellar.io/network reach other machines", n.Source, cause)
			continue
		}
		c.env.Warn("network %s does not reach other machines, because %s", n.Source, cause)
		if c.managed[n.Source] == "" { // A managed network must first become plain.
			j.conversion.Networks = withoutSpec(j.conversion.Networks, n.Source)
			j.networks = slices.DeleteFunc(j.networks, func(other compose.Network) bool { return other.Name == n.Name })
		}
	}
	if len(j.connection.Networks) == 0 {
		return nil
	}
	call := j.connection
	call.DryRun = true
	result, err := cl.ConnectDocker(ctx, call)
	j.connections = result.Networks
	return err
}

// refuseChangedInternal returns an error if a network's `internal` setting differs between the compose file and Docker.
// It checks only the project's existing networks that Stellar does not manage.
//
// Some versions of compose do not recreate the network after such a change. The Docker network and the Stellar network
// would then have different settings.
func (c *Compose) refuseChangedInternal(n compose.Network) error {
	existing := c.inDocker[n.Source]
	isOwnPlain := existing.project == c.project.Name && existing.managedFor == ""
	if !isOwnPlain || existing.internal == n.Internal {
		return nil
	}
	return api.Errorf(api.CodeConflict, "network %s has internal: %t in Docker, and internal: %t in the compose file", n.Source, existing.internal, n.Internal).
		WithHint("remove the network and the project's containers with `" + c.typed + " down`, and repeat the command")
}

// carryOut applies an approved plan.
//
// It asks the agent to connect a Docker network even if compose has not created that network yet. The containers then
// have their Stellar interfaces as soon as they start.
func (c *Compose) carryOut(ctx context.Context, cl *client.Client, j *joining) error {
	if _, err := c.cluster.Create(ctx, cl, j.networks); err != nil {
		return err
	}
	// Record this machine's services before converting. The agent finishes a conversion even if this command is
	// interrupted.
	if err := c.cluster.Record(ctx, cl); err != nil {
		return err
	}
	if err := c.convertNetworks(ctx, cl, j); err != nil || len(j.connection.Networks) == 0 {
		return err
	}
	result, err := cl.ConnectDocker(ctx, j.connection)
	if err != nil {
		return err
	}
	c.connected = map[string]string{}
	for _, n := range result.Networks {
		c.connected[n.Name] = n.Network
		if n.Changed {
			c.env.Say("Network %s is connected in place, because %s.", n.Name, j.causes[n.Name])
		}
		if n.Missing && c.isExternal(n.Name) {
			c.env.Say("Docker does not list the external network %s. Unless it is a Swarm overlay, create it with `docker network create`.", n.Name)
		}
		if n.Problem != "" {
			c.env.Warn("%s", n.Problem)
		}
	}
	for _, notice := range result.Notices {
		c.env.Warn("%s", notice)
	}
	return nil
}
