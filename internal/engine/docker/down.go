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
		c.plan = newPlan(&compose.Project{Name: c.ProjectName(ctx)}, nil, nil)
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
	services, err := c.removeContainers(ctx)
	if err != nil {
		return err
	}
	released, err := c.leaveNetworks(ctx, cl, services)
	if err != nil {
		return err
	}
	overrideNamesReleased := released && c.saved != ""
	overrideIsOutdated := len(services) > 0 || overrideNamesReleased
	if loaded && overrideIsOutdated {
		c.saveRemaining(ctx, cl)
	}
	return nil
}

// removeContainers removes the containers for `down`, and returns the services to unassign from this machine. These are
// the services named on the command line. If the project spans several machines, the result also includes their
// sidecars (services that share their network namespace).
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
	// The user may be moving the named services to another machine, so services that depend on them must keep running.
	// Only their sidecars, which share their network namespace, are removed too.
	if len(services) > 0 && c.cluster.Share.Split() {
		services = slices.Concat(services, c.plan.Dependents(services, func(service string, dep compose.Dependency) bool { return c.plan.Owner(service) == dep.Service }))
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

// saveRemaining runs after `down`, and updates the override file that Stellar saves for plain `docker compose`:
//   - The file disables the removed services. The user may be moving such a service to another machine, so
//     `docker compose up` must not restart it here on its old volume.
//   - The file no longer declares the removed networks as external, so that compose can create them again.
func (c *Compose) saveRemaining(ctx context.Context, cl *client.Client) {
	if !c.cluster.Share.Split() {
		ctx, cancel := context.WithTimeout(ctx, engine.CallTimeout)
		defer cancel()
		networks, _, _ := cl.Networks(ctx) // If the agent is unreachable, Cluster.Down has already warned.
		c.alone = compose.IsAlone(networks)
	}
	c.recordFiles(ctx, cl, c.saveSelection(ctx, c.withoutAbsentNetworks(c.project)))
}

// keepForPlainUp makes this node stay in the Stellar networks of the services that are still assigned to it after
// `down`. The user may restart those services with a plain `docker compose up`, which cannot rejoin a Stellar network.
// keepForPlainUp does nothing unless the project also runs on other machines.
func (c *Compose) keepForPlainUp(removed []string) {
	remaining := slices.DeleteFunc(slices.Clone(c.cluster.Share.Here()), func(name string) bool { return slices.Contains(removed, name) })
	if len(remaining) == 0 || !c.cluster.Share.HasPeers() {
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

// leaveNetworks takes this node out of the project's unused Stellar networks. It then asks the agent to release the
// corresponding Docker networks, and deletes them from c.inDocker. Releasing normally removes a Docker network. A
// network that the compose file declares as external gets its original settings back instead, because other projects
// may use it. The result `released` is true if the agent was asked to release any network.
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
