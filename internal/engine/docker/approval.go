package docker

import (
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/engine/runline"
)

// announce shows the user the effects of a plan. `recreated` lists the containers whose labels change. The result lists
// the actions that the user must confirm. It is empty unless one of the following would happen:
//   - A container restarts or is recreated.
//   - A firewall rule or a setting refers to the old addresses, and breaks.
//   - A network's discovery shows more containers.
func (c *Compose) announce(j *joining, recreated []string, exposure engine.Exposure) (actions []string) {
	if restarts := c.sayRestarts(j); len(restarts) > 0 {
		actions = append(actions, "restart "+containerNames(restarts))
	}
	if len(recreated) > 0 {
		actions = append(actions, "recreate "+strings.Join(recreated, ", "))
	}
	if c.warnOfOldAddresses(j) {
		actions = append(actions, "change the addresses")
	}
	for _, n := range j.connections {
		if n.Changed && c.line.Switch("dry-run") {
			c.env.Say("Network %s would be connected in place, because %s.", n.Name, j.causes[n.Name])
		}
	}
	return append(actions, exposure.Announce(c.env)...)
}

// exposure returns the containers that the plan would newly reveal to reverse proxies through discovery. It considers
// the containers of the given services. If the plan converts or connects a Docker network, it also considers every
// container in that network.
func (c *Compose) exposure(ctx context.Context, cl *client.Client, j *joining, services []string) (engine.Exposure, error) {
	scale, _ := c.line.Scale() // Compose reports a malformed --scale, and then starts nothing.
	exposure := c.plan.Exposure(services, scale, c.inStellar)
	for _, n := range j.connections {
		if n.Changed && n.Discovery {
			exposure.AddDocker(n.Network, n.DockerNetwork)
		}
	}
	for _, spec := range j.conversion.Networks {
		target, _ := compose.NetworkNamed(c.inStellar, spec.Network)
		if !target.Discovery || !j.converts(spec.Name) {
			continue
		}
		inDocker, err := cl.ListDocker(ctx, j.conversion.HostNetworkID)
		if err != nil {
			return nil, err
		}
		for _, n := range inDocker {
			if n.Name == spec.Name {
				exposure.AddDocker(spec.Network, n)
			}
		}
	}
	exposure.DropListed(ctx, cl)
	return exposure, nil
}

// gainedPorts returns the forwarded ports that will newly lead to the given services, or to the other containers of a
// network that the plan converts or connects.
func (c *Compose) gainedPorts(ctx context.Context, cl *client.Client, j *joining, services []string) (ports engine.GainedPorts) {
	planned := c.plan.Containers(services, c.cluster.Local.Split())
	for _, n := range j.connections {
		ports = append(ports, n.GainedPorts...)
		for i := range planned {
			planned[i].Connected = planned[i].Connected || planned[i].Network == n.Network
		}
	}
	planned = append(planned, c.convertedContainers(j)...)
	return append(ports, engine.PortsGainedBy(ctx, c.env, cl, planned)...)
}

// convertedContainers describes the running containers that join the cluster because the plan converts their network.
func (c *Compose) convertedContainers(j *joining) (planned []api.PlannedContainer) {
	for _, spec := range j.conversion.Networks {
		if !j.converts(spec.Name) {
			continue
		}
		for _, k := range j.restarted {
			endpoint, isMember := k.NetworkSettings.Networks[spec.Name]
			if !isMember {
				continue
			}
			project := k.Config.Labels[compose.ProjectLabel]
			planned = append(planned, api.PlannedContainer{
				Network: spec.Network, Project: project, Service: k.service(), ServiceLabel: k.Config.Labels[labels.Service],
				Names: append([]string{k.name()}, endpoint.Aliases...), Split: project == c.plan.Project && c.cluster.Local.Split(),
			})
		}
	}
	return planned
}

// sayRestarts tells the user which containers the network conversion will restart, and returns these containers. If
// `stellar docker connect` would avoid a restart, sayRestarts suggests that command.
func (c *Compose) sayRestarts(j *joining) (restarts []api.DockerContainer) {
	var connectable []string
	for _, n := range j.outcomes {
		if c.line.Switch("dry-run") {
			c.sayPrediction(n)
		} else if len(n.Restarts) > 0 {
			c.env.Say("Network %s needs new addresses, which restarts %s.", n.Name, containerNames(n.Restarts))
		}
		if len(n.Restarts) > 0 && c.convertsPlainNetwork(n) {
			connectable = append(connectable, n.Name)
		}
		restarts = append(restarts, n.Restarts...)
	}
	if len(connectable) > 0 {
		c.env.Say("To restart nothing, type `%s` instead.", c.connectCommand(connectable...))
	}
	return restarts
}

// connectCommand returns the shell command that connects the given Docker networks of the project.
func (c *Compose) connectCommand(networks ...string) string {
	command := "stellar docker connect"
	for _, name := range networks {
		command += " " + runline.Quote(name)
	}
	if c.line.Switch("join") || c.cluster.Local.Split() {
		command += " --join"
	}
	return command
}

// sayRecreations prints and returns the containers that compose will recreate because Stellar's labels change.
// `unlabelled` lists the services that lose their old labels.
func (c *Compose) sayRecreations(ctx context.Context, services, unlabelled []string) (recreated []string) {
	if !c.updatesContainers() {
		return nil
	}
	subject := "Compose"
	if c.line.Verb == compose.OverrideVerb {
		subject = "The next `docker compose up`"
	}
	say := func(name, cause string) {
		if !slices.Contains(recreated, name) {
			recreated = append(recreated, name)
			c.env.Say("%s will recreate %s once, because %s. Files outside its volumes will be lost.", subject, name, cause)
		}
	}
	for _, service := range unlabelled {
		for _, name := range c.oldLabels[service].containers {
			say(name, "it no longer needs Stellar's network labels")
		}
	}
	_, linkingOut := c.unlabelledLinks(ctx, c.project)
	for _, k := range linkingOut {
		if slices.Contains(services, k.service()) {
			say(k.name(), "its link to another machine needs a label")
		}
	}
	return recreated
}

// updatesContainers reports whether the command applies changed labels to the containers of its services.
func (c *Compose) updatesContainers() bool {
	return slices.Contains([]string{"up", "create", compose.OverrideVerb}, c.line.Verb) && !c.line.Switch("no-recreate")
}
