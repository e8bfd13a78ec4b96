package docker

import (
	"context"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
)

// down runs `docker compose down`. This node then leaves the project's Stellar networks that no local container uses.
func (c *Compose) down(ctx context.Context) error {
	loaded := c.load(ctx) == nil
	if !loaded { // Docker can take a project down by its name alone, without a compose file.
		c.plan = newPlan(&compose.Project{Name: c.ProjectName(ctx)}, nil)
	}
	if c.plan.Project == "" {
		return c.runChild()
	}
	cl, err := c.env.ConnectOrDial(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := c.ask(ctx, cl); err != nil {
		return err
	}
	if err := c.cluster.Explain(ctx); err != nil {
		return err
	}
	c.cluster.RecordDiscovered(ctx, cl)
	services, err := c.removeContainers(ctx)
	if err != nil {
		return err
	}
	released, err := c.leaveNetworks(ctx, cl, services)
	if err != nil && !released {
		return err
	}
	// At this point, err can only mean that removing the Docker networks failed or was interrupted. The agent retries
	// that by itself, and the services are already unassigned from this machine. So update the saved compose override
	// file despite the error.
	overrideNamesReleased := released && c.saved != ""
	overrideIsOutdated := len(services) > 0 || overrideNamesReleased
	if loaded && overrideIsOutdated {
		c.saveRemaining(context.WithoutCancel(ctx), cl)
	}
	return err
}

// removeContainers removes the containers for `down`. It returns the services to unassign from this machine: the
// services on the command line and their sidecars.
func (c *Compose) removeContainers(ctx context.Context) ([]string, error) {
	services := c.line.Args
	isPlainDown := len(services) == 0 && c.saved == ""
	if c.project == nil || isPlainDown {
		return services, c.runChild()
	}
	c.cluster.ReadProfiles(ctx)
	if served, err := c.cluster.RemoveDeleted(ctx); served || err != nil {
		return services, err
	}
	// `down db` may be the first step of moving db to another machine, so services that depend on db keep running.
	// Sidecars must be removed, however, because they share db's network namespace.
	//
	// Remove the sidecars in a separate step. Newer versions of compose remove only the sidecars listed on the command
	// line, and listing them there would make --volumes delete their volumes too.
	if sidecars := c.plan.Sidecars(services); len(sidecars) > 0 {
		if err := c.removeServices(ctx, sidecars); err != nil {
			return nil, err
		}
		services = slices.Concat(services, sidecars)
	}
	if len(services) > 0 && c.cluster.Local.Split() {
		if err := c.addOverride(override(c.project, nil, nil, withoutDependencies)); err != nil {
			return nil, err
		}
	}
	return services, c.runChild()
}

// removeServices implements compose.Cluster.Remove.
func (c *Compose) removeServices(ctx context.Context, services []string) error {
	containers, err := projectContainers(ctx, c.path, c.plan.Project)
	if err != nil {
		return err
	}
	for _, k := range containers {
		if !slices.Contains(services, k.service()) {
			continue
		}
		c.env.Say("Removing container %s", k.name())
		for _, verb := range []string{"stop", "rm"} {
			if _, err := c.docker(ctx, verb, k.ID); err != nil {
				return err
			}
		}
	}
	return nil
}

// saveRemaining updates Stellar's compose override file after `down`, for a later plain `docker compose up`:
//   - Removed services are disabled. They may be moving to another machine, and must not restart here with old data.
//   - Removed networks are no longer declared external, so compose can create them again.
func (c *Compose) saveRemaining(ctx context.Context, cl *client.Client) {
	if !c.cluster.Local.Split() {
		ctx, cancel := context.WithTimeout(ctx, engine.CallTimeout)
		defer cancel()
		if networks, _, err := cl.Networks(ctx); err == nil {
			c.alone = compose.IsAlone(networks)
		} else {
			// The cluster's state is unknown. Keep disabled services disabled, because another machine may be running
			// them. Cluster.Down has already printed a warning.
			c.alone = !c.savedDisablesServices()
		}
	}
	_, unresolved := c.unlabelledLinks(ctx, c.project)
	for _, k := range unresolved {
		c.env.Warn("the links of %s do not reach other machines until you type `%s up -d`, which recreates it", k.name(), c.typed)
	}
	c.leaveLinksToDocker(ctx, c.project)
	c.recordFiles(ctx, cl, c.saveSelection(ctx, c.withoutAbsentNetworks(c.project)))
}

// keepForPlainUp adds networks to c.cluster.Keep, so that this node stays in them after `down`. It does so only for
// multi-machine projects.
//
// `down db` unassigns db from this machine, and removed lists such services. All other services stay assigned, even if
// their containers are gone. The user may restart them with a plain `docker compose up`. That command cannot rejoin a
// Stellar network, so the node must stay in their networks.
func (c *Compose) keepForPlainUp(removed []string) {
	remaining := slices.DeleteFunc(slices.Clone(c.cluster.Local.Here()), func(name string) bool { return slices.Contains(removed, name) })
	if len(remaining) == 0 || !c.cluster.Local.HasPeers() {
		return
	}
	need, _ := c.plan.Select(c.plan.Services(remaining, false)) // `down` must work even if the compose file has errors.
	for _, n := range need.Networks {
		c.cluster.Keep = append(c.cluster.Keep, n.Name)
	}
	if c.project == nil { // The compose file could not be loaded, so keep every network that the agent manages.
		c.cluster.Keep = slices.AppendSeq(c.cluster.Keep, maps.Values(c.managed))
	}
	if len(removed) == 0 {
		c.env.Say("The networks stay for the next `up`. To take the project off this machine, type: stellar compose down %s", strings.Join(remaining, " "))
	}
}

// leaveNetworks takes this node out of the project's unused Stellar networks. It then asks the agent to remove the
// corresponding Docker networks (api.DockerRelease). released is true if it sent that request, even if the request
// failed.
//
// It also drops these networks from c.inDocker, the cached list of Docker's networks. That includes a network that a
// container still uses, because the agent removes the network once the container is gone.
func (c *Compose) leaveNetworks(ctx context.Context, cl *client.Client, services []string) (released bool, err error) {
	if err := c.readNetworks(ctx); err != nil {
		return false, err
	}
	c.keepForPlainUp(services)
	// Keep the networks of all existing containers. A stopped container holds no address, but needs its networks to
	// start again.
	out, err := c.docker(ctx, "ps", "--all", "--format", `{{.Networks}}|{{.Label "`+labels.Network+`"}}`)
	if err != nil {
		return false, err
	}
	for line := range strings.Lines(out) {
		networks, labelled, _ := strings.Cut(strings.TrimSpace(line), "|")
		c.cluster.Keep = append(c.cluster.Keep, strings.Split(labelled, ",")...)
		for name := range strings.SplitSeq(networks, ",") {
			c.cluster.Keep = append(c.cluster.Keep, c.managed[name])
		}
	}
	left := c.cluster.Down(ctx, cl, services)
	// DockerRelease normally deletes a Docker network. But other projects may use a network that the compose file
	// declares external. Setting External makes the agent turn it back into an ordinary Docker network instead.
	call := api.DockerConversion{Action: api.DockerRelease}
	for _, name := range slices.Sorted(maps.Keys(c.managed)) {
		if slices.Contains(left, c.managed[name]) {
			call.Networks = append(call.Networks, api.DockerNetworkSpec{Name: name, Network: c.managed[name], External: c.isExternal(name)})
			delete(c.inDocker, name)
		}
	}
	if len(call.Networks) == 0 {
		return false, nil
	}
	result, err := convert(ctx, c.env, cl, call)
	for _, n := range result.Networks {
		if n.Blocked != "" {
			c.env.Warn("network %s remains, because %s", n.Name, n.Blocked)
		}
	}
	return true, err
}

// isExternal reports whether the compose file declares the named Docker network as external.
func (c *Compose) isExternal(name string) bool {
	if c.project == nil {
		return false
	}
	return slices.ContainsFunc(slices.Collect(maps.Values(c.project.Networks)), func(n compose.NetworkConfig) bool {
		return n.External && n.Name == name
	})
}
