package docker

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine/compose"
)

// joining is a plan for adding a command's Docker networks to the cluster. There are two ways to add a network:
//   - The agent creates a network that Docker lacks as a managed network, with Stellar's addresses.
//   - Any other network is connected: it stays unchanged, and each container gets an additional Stellar interface.
//
// The agent replaces only a managed network, and only if its settings must change.
type joining struct {
	networks []compose.Network       // the Stellar networks to create or join
	specs    []api.DockerNetworkSpec // all Docker networks that the command needs

	conversion api.DockerConversion
	outcomes   []api.DockerNetworkOutcome // the predicted outcomes, also of the networks that will be connected
	causes     map[string]string          // why a network is not managed, by Docker's name

	connection  api.DockerConnection
	connections []api.DockerConnectionOutcome // the predicted outcomes of the connection
}

// connect marks the named Docker network to be connected in place. `cause` explains why it is not managed.
func (j *joining) connect(name, cause string) {
	j.causes[name] = cause
	for _, s := range j.specs {
		if s.Name == name {
			j.connection.Networks = append(j.connection.Networks, s)
		}
	}
}

func withoutSpec(specs []api.DockerNetworkSpec, name string) []api.DockerNetworkSpec {
	return slices.DeleteFunc(slices.Clone(specs), func(s api.DockerNetworkSpec) bool { return s.Name == name })
}

// joinNetworks creates the Stellar networks, and has the agent manage or connect Docker's networks. Nothing changes
// until the plan is approved. With --dry-run, it only updates c as if the plan had been carried out.
func (c *Compose) joinNetworks(ctx context.Context, cl *client.Client, services []string, networks []compose.Network) error {
	j, err := c.planConversion(ctx, cl, networks)
	if err != nil {
		return err
	}
	if err := c.planConnection(ctx, cl, j, services); err != nil {
		return err
	}
	c.cluster.WarnOfLostExits(networks, c.inStellar, cmp.Or(c.composeFiles(""), &api.ComposeFiles{}).Directory)
	exposure := c.exposure(ctx, cl, j, services)
	actions := c.announce(j, c.sayRecreations(ctx, services), exposure)
	if err := c.cluster.Approve(ctx, cl, j.networks, actions); err != nil {
		return err
	}
	if c.line.Switch("dry-run") {
		c.updateManaged(j.conversion, api.DockerConversionResult{Networks: j.outcomes})
		return nil
	}
	return c.carryOut(ctx, cl, j)
}

// planConversion decides which networks the agent manages, and marks the other networks for connection.
func (c *Compose) planConversion(ctx context.Context, cl *client.Client, networks []compose.Network) (*joining, error) {
	call, err := conversionFor(c.project, networks, c.inDocker)
	if err != nil {
		return nil, err
	}
	plan, err := previewReplacingMACs(ctx, c.env, cl, c.path, &call)
	if err != nil {
		return nil, err
	}
	j := &joining{networks: networks, specs: call.Networks, conversion: call, causes: map[string]string{}}
	j.connection = api.DockerConnection{Declared: call.Declared, HostNetworkID: call.HostNetworkID, ForCompose: true}
	printsOverride := c.line.Verb == compose.OverrideVerb && c.line.Value("output") == "-"
	for _, n := range plan.Networks {
		existing := c.inDocker[n.Name]
		switch {
		case existing.id != "" && existing.managedFor == "":
			// An existing plain network is always connected, so the agent has nothing to convert or to record.
			j.conversion.Networks = withoutSpec(j.conversion.Networks, n.Name)
			j.outcomes = append(j.outcomes, api.DockerNetworkOutcome{Name: n.Name, OldRange: n.OldRange, NewRange: n.NewRange})
			j.connect(n.Name, "it already exists")
		case n.Blocked != "":
			return nil, api.Errorf(api.CodeConflict, "network %s needs new settings, but %s; nothing was changed", n.Name, n.Blocked).WithHint(n.BlockedHint)
		case printsOverride && len(n.Restarts) > 0:
			c.env.Say("Network %s stays as it is. `stellar compose up -d` gives it new settings, and restarts %s.", n.Name, containerNames(n.Restarts))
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

// planConnection sends j.connection to the agent as a dry run. It first leaves out the networks whose options rule out a
// connection. Such a network causes only a warning, so that the project still starts on this machine.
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
		j.connection.Networks = withoutSpec(j.connection.Networks, n.Source)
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

// isLabelledFor reports whether the compose file attaches a service to a Stellar network by the label stellar.io/network.
func (c *Compose) isLabelledFor(service, network string) bool {
	label := cmp.Or(c.project.Services[service].Labels[labels.Network], c.project.Jobs[service].Labels[labels.Network])
	return slices.Contains(strings.Split(label, ","), network)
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
	// Record this machine's services first, because the agent finishes a conversion even if this command is interrupted.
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
