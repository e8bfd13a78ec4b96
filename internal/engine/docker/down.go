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

// down lets Docker remove the containers, and then leaves the networks that no container names.
func (c *Compose) down(ctx context.Context) error {
	loaded := c.load(ctx) == nil
	if !loaded { // with the project's name, Docker needs no file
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
	if loaded && (len(services) > 0 || overrideNamesReleased) {
		c.saveRemaining(ctx, cl)
	}
	return nil
}

// removeContainers returns the services that `down` takes off this machine: the named services and their sidecars.
func (c *Compose) removeContainers(ctx context.Context) ([]string, error) {
	services := c.line.Args
	if c.project == nil || len(services) == 0 && c.saved == "" {
		return services, c.runChild()
	}
	c.cluster.ReadProfiles(ctx)
	if served, err := c.cluster.RemoveDeleted(ctx); served || err != nil {
		return services, err
	}
	if len(services) > 0 && c.cluster.Share.Split() { // the service may be moving, and its dependents stay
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

// saveRemaining updates the saved override after `down`. A move begins with `down SERVICE`, and once the service runs
// elsewhere a plain `docker compose up` must not start it again on its old volume. The override also stops declaring the
// removed networks as external, so that compose can create them again.
func (c *Compose) saveRemaining(ctx context.Context, cl *client.Client) {
	if !c.cluster.Share.Split() {
		ctx, cancel := context.WithTimeout(ctx, engine.CallTimeout)
		defer cancel()
		networks, _, _ := cl.Networks(ctx) // Down has warned of an agent that does not answer
		c.alone = compose.IsAlone(networks)
	}
	c.recordFiles(ctx, cl, c.saveSelection(ctx, c.withoutAbsentNetworks(c.project)))
}

// keepForPlainUp keeps the networks of the services that stay recorded for this machine, while other machines have
// services too. A plain `docker compose up` could not join those networks again.
func (c *Compose) keepForPlainUp(removed []string) {
	remaining := slices.DeleteFunc(slices.Clone(c.cluster.Share.Here()), func(name string) bool { return slices.Contains(removed, name) })
	if len(remaining) == 0 || !c.cluster.Share.HasPeers() {
		return
	}
	need, _ := c.plan.Select(c.plan.Services(remaining, false)) // A file with errors can be taken down.
	for _, n := range need.Networks {
		c.cluster.Keep = append(c.cluster.Keep, n.Name)
	}
	if c.project == nil { // Without the file, any network may be needed.
		c.cluster.Keep = slices.AppendSeq(c.cluster.Keep, maps.Values(c.parts))
	}
	if len(removed) == 0 {
		c.env.Say("The networks stay for the next `up`. To take the project off this machine, type: stellar compose down %s", strings.Join(remaining, " "))
	}
}

// leaveNetworks is compose.Cluster.Down, and has the agent release the managed networks that this node has left. An
// external network gets its original settings back, because other projects may name it.
// It reports whether it has released any network, and deletes each from Compose.inDocker.
func (c *Compose) leaveNetworks(ctx context.Context, cl *client.Client, services []string) (released bool, err error) {
	if err := c.readNetworks(ctx); err != nil {
		return false, err
	}
	c.keepForPlainUp(services)
	// A stopped container of Docker has no address, and needs its networks at its next start.
	out, err := c.docker(ctx, "ps", "--all", "--format", `{{.Networks}}|{{.Label "`+labels.Network+`"}}`)
	if err != nil {
		return false, err
	}
	for line := range strings.Lines(out) {
		networks, labelled, _ := strings.Cut(strings.TrimSpace(line), "|")
		c.cluster.Keep = append(c.cluster.Keep, strings.Split(labelled, ",")...)
		for name := range strings.SplitSeq(networks, ",") {
			c.cluster.Keep = append(c.cluster.Keep, c.parts[name])
		}
	}
	left := c.cluster.Down(ctx, cl, services)
	call := api.DockerConversion{Action: api.DockerRelease}
	for _, name := range slices.Sorted(maps.Keys(c.parts)) {
		if slices.Contains(left, c.parts[name]) {
			call.Networks = append(call.Networks, api.DockerNetworkSpec{Name: name, Network: c.parts[name], External: c.isExternal(name)})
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

// isExternal reports whether the file declares the Docker network with this name as external.
func (c *Compose) isExternal(name string) bool {
	return c.project != nil && slices.ContainsFunc(slices.Collect(maps.Values(c.project.Networks)), func(n compose.NetworkConfig) bool {
		return n.External && n.Name == name
	})
}
