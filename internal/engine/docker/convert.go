package docker

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
)

// In a conversion, the agent creates, replaces or removes a managed Docker network. This file builds the
// conversion request for a project, and prints the agent's progress and results.

// conversionFor returns the request to manage a project's networks.
func conversionFor(p *compose.Project, networks []compose.Network, inDocker map[string]listedNetwork) (call api.DockerConversion, err error) {
	call = api.DockerConversion{Action: api.DockerManage, Declared: map[string]string{}, HostNetworkID: inDocker["host"].id}
	for _, n := range networks {
		// An empty Source means that there is no Docker network to manage. Such an entry comes from a service's
		// stellar.io/network label.
		if n.Source == "" {
			continue
		}
		call.Networks = append(call.Networks, specFor(p, n))
		if p.Networks[n.Key].External {
			continue
		}
		if call.Declared[n.Source], err = declaration(p, n.Key); err != nil {
			return call, err
		}
	}
	return call, nil
}

// preview sends a conversion request to the agent as a dry run, and returns the predicted result.
func preview(ctx context.Context, env *engine.Env, cl *client.Client, call api.DockerConversion) (api.DockerConversionResult, error) {
	call.DryRun = true
	return env.ConvertDocker(ctx, cl, call)
}

// convert sends a conversion request to the agent. If the request is interrupted, convert tells the user that the agent
// will finish the conversion.
func convert(ctx context.Context, env *engine.Env, cl *client.Client, call api.DockerConversion) (api.DockerConversionResult, error) {
	result, err := env.ConvertDocker(ctx, cl, call)
	switch {
	case ctx.Err() != nil:
		env.Say("If the agent has begun to change addresses, it finishes that change and starts the containers again.")
		return result, engine.ErrInterrupted
	case api.CodeOf(err) == api.CodeUnreachable:
		// The networks may be half converted, so `up` must stop. Return CodeInternal, because `up` would continue after
		// CodeUnreachable.
		return result, api.Errorf(api.CodeInternal, "the agent has stopped while it was changing the addresses of Docker's networks").
			WithHint("when the agent runs again, it completes the change and starts the containers; then repeat this command")
	}
	return result, err
}

// convertNetworks sends the approved conversion to the agent, and tells the user about each changed network. If Docker
// rejects a managed network, the network is added to j.connection, to be connected in place instead.
func (c *Compose) convertNetworks(ctx context.Context, cl *client.Client, j *joining) error {
	call := j.conversion
	result, err := convert(ctx, c.env, cl, call)
	if err != nil {
		return err
	}
	if len(result.Failures) > 0 {
		return api.Errorf(api.CodeInternal, "%s", strings.Join(result.Failures, "; "))
	}
	c.updateManaged(call, result)
	for _, n := range result.Networks {
		if n.Blocked != "" {
			return api.Errorf(api.CodeConflict, "network %s keeps its earlier settings, because %s", n.Name, n.Blocked).WithHint(n.BlockedHint)
		}
		if _, isPlanned := j.causes[n.Name]; !n.Managed && !isPlanned {
			j.connect(n.Name, cmp.Or(n.Obstacle, "the agent cannot manage it"))
		}
		c.sayOutcome(n)
	}
	return nil
}

func (c *Compose) updateManaged(call api.DockerConversion, result api.DockerConversionResult) {
	for _, s := range call.Networks {
		delete(c.managed, s.Name)
		if slices.ContainsFunc(result.Networks, func(n api.DockerNetworkOutcome) bool { return n.Name == s.Name && n.Managed }) {
			c.managed[s.Name] = s.Network
		}
	}
}

func (c *Compose) sayOutcome(n api.DockerNetworkOutcome) {
	switch {
	case !n.Changed || !n.Managed:
	case n.FormerSubnet.IsValid() && n.FormerSubnet != n.Subnet:
		c.env.Say("Network %s now has addresses in %s, in place of %s. Update the configuration files that trust addresses, such as a list of proxies.",
			n.Name, n.Subnet, n.FormerSubnet)
	default:
		c.env.Say("Network %s has addresses in %s on all machines.", n.Name, n.Subnet)
	}
}

// containerNames lists each container once, for a message.
func containerNames(containers []api.DockerContainer) string {
	var names []string
	for _, c := range containers {
		names = append(names, c.Name)
	}
	slices.Sort(names)
	return cmp.Or(strings.Join(slices.Compact(names), ", "), "no container")
}

// RefuseOtherDaemon returns an error if the agent and the docker CLI use different Docker daemons. `path` is the CLI's
// executable. A connection failure is ignored, because the caller's next step reports it.
func RefuseOtherDaemon(ctx context.Context, env *engine.Env, path string) error {
	ctx, cancel := context.WithTimeout(ctx, engine.CallTimeout)
	defer cancel()
	cl, err := env.Dial()
	if err != nil {
		return nil
	}
	defer cl.Close()
	// If listNetworks fails, the check is skipped. The caller's next Docker command reports the failure.
	inDocker, _ := listNetworks(ctx, path)
	if inDocker["host"].id == "" {
		return nil
	}
	_, err = preview(ctx, env, cl, api.DockerConversion{Action: api.DockerManage, HostNetworkID: inDocker["host"].id})
	if api.CodeOf(err) != api.CodeInvalid {
		return nil
	}
	return err
}
