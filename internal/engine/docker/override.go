package docker

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
)

// OverrideHelp is the help text for `stellar compose override`, which is available only with Docker.
const OverrideHelp = "With Docker, `stellar compose override [--join] [-o FILE] [SERVICE…]` creates the networks and\n" +
	"saves Stellar's settings as compose.override.yaml, for deployment by plain `docker compose`."

// attachTimeout is how long `up --detach` waits for the agent to attach the containers.
const attachTimeout = 3 * time.Second

// up runs the compose verbs that create containers. If the agent is unavailable, the project starts without a
// connection to other machines.
func (c *Compose) up(ctx context.Context) error {
	detached := c.line.Detaches()
	if detached {
		// Compose stops the containers that it recreates, and a dropped SSH connection must not leave them stopped.
		c.env.SurviveHangup()
	}
	cl, err := c.loadAndConnect(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	services, err := c.selectServices(ctx, cl)
	if err != nil {
		return err
	}
	err = c.prepare(ctx, cl, services)
	offline := api.CodeOf(err) == api.CodeUnreachable || api.CodeOf(err) == api.CodeNotInitialized
	switch {
	case api.CodeOf(err) == api.CodeNotInitialized:
		c.env.Warn("the project reaches no other machine until you have typed `stellar cluster init` or `stellar cluster join`, and repeat this command: %v", err)
	case offline:
		c.env.Warn("the project reaches no other machine until `stellar status` shows ready and you repeat this command: %v", err)
	case err != nil:
		return err
	}
	// Without the agent, prepare has ended before its question.
	if err := c.cluster.Approve(ctx, cl, nil, nil); err != nil {
		return err
	}
	if err := c.findManaged(ctx); err != nil {
		return err
	}
	project, local := c.wholeProject(ctx), c.cluster.Local
	c.leaveLinksToDocker(ctx, project)
	if !offline {
		c.recordFiles(ctx, cl, c.saveSelection(ctx, project))
	}
	if c.line.Switch("dry-run") {
		project = c.withoutAbsentNetworks(project)
	}
	sel := c.selectionForUp(project, services)
	if err := c.addOverride(override(project, c.line.OneOff(), c.managed, sel.lines)); err != nil {
		return err
	}
	if local.Split() {
		if len(services) == 0 && len(c.line.Args) == 0 && len(local.Scheduled()) == 0 {
			return c.cluster.UpWithoutServices(ctx, cl)
		}
		if err := c.restrictToLocalServices(ctx, services, sel.here); err != nil {
			return engine.PassOn(err, c.env.Stderr)
		}
	}
	if err := c.keepJobResources(); err != nil {
		return err
	}
	if err := c.cluster.AwaitDependencies(ctx, cl, services, c.startFirst); err != nil {
		return err
	}
	return c.runUp(ctx, cl, detached, offline)
}

// selectionForUp returns the selection for a command that starts the given services. It disables services in three cases:
//   - The project spans several machines.
//   - An external network is missing. Compose fails if any enabled service uses that network, even a service that is not
//     meant to run here.
//   - The command runs a job. Compose would create the networks of all enabled services, as plain Docker networks.
func (c *Compose) selectionForUp(project *compose.Project, services []string) selection {
	local := c.cluster.Local
	sel := c.selectionOf(project, slices.Concat(local.Here(), services))
	sel.running = c.neededByJob()
	if sel.running == nil {
		sel.restricted = local.Split() || c.lacksExternal(project)
		return sel
	}
	sel.here = slices.DeleteFunc(sel.here, func(name string) bool { return !slices.Contains(sel.running, name) })
	return sel
}

// lacksExternal reports whether Docker lacks an external network of the project.
func (c *Compose) lacksExternal(project *compose.Project) bool {
	for _, n := range project.Networks {
		if n.External && c.inDocker[n.Name].id == "" && c.managed[n.Name] == "" {
			return true
		}
	}
	return false
}

// startFirst runs `up --detach` for the given services ahead of the main command, because services on other machines
// depend on them.
func (c *Compose) startFirst(services []string) error {
	args := []string{"up", "--detach", "--no-deps"}
	for _, f := range c.line.Flags {
		if slices.Contains([]string{"build", "no-build", "pull", "no-recreate", "remove-orphans"}, f.Name) {
			args = append(args, f.Typed...)
		}
	}
	state, err := c.env.RunChild(c.path, c.line.With(append(args, services...)...), nil)
	if err != nil {
		return err
	}
	return engine.ExitStatusOf(state)
}

// runUp runs the prepared `docker compose` command. A detached `up` runs as a child process, so that runUp can check
// the containers afterwards. For any other command, and for a dry run, the docker program replaces this process.
func (c *Compose) runUp(ctx context.Context, cl *client.Client, detached, offline bool) error {
	if detached && c.line.Switch("dry-run") {
		c.predictSidecarRestarts(ctx)
	}
	if !detached || c.line.Switch("dry-run") {
		c.cluster.ForgetDeleted(ctx, cl)
		return c.exec()
	}
	err := c.runChild()
	c.cluster.ForgetDeleted(ctx, cl)
	if err != nil {
		return err
	}
	if err := c.restartDisconnectedSidecars(ctx); err != nil || offline {
		return err
	}
	c.warnUnattached(ctx, cl)
	return nil
}

// loadAndConnect loads the project, connects to the agent and lists Docker's networks. Loading is slow, so it runs in
// parallel with the other two steps.
func (c *Compose) loadAndConnect(ctx context.Context) (cl *client.Client, err error) {
	connecting, cancel := context.WithCancel(ctx)
	defer cancel()
	var group sync.WaitGroup
	group.Go(func() {
		// Connect first, because the agent may still change Docker's networks during its startup.
		if cl, err = c.env.ConnectOrDial(connecting); err == nil {
			listing, done := context.WithTimeout(connecting, engine.WaitTimeout)
			defer done()
			_ = c.readNetworks(listing) // The first step that needs the list tries again.
		}
	})
	loadErr := c.load(ctx)
	if loadErr != nil {
		cancel()
	}
	group.Wait()
	if loadErr == nil {
		return cl, err
	}
	if err == nil {
		cl.Close()
	}
	return nil, engine.PassOn(loadErr, c.env.Stderr)
}

// withoutAbsentNetworks returns a copy of the project to pass to override. In the copy, each Stellar-managed network
// that is missing from Docker is marked so that override skips it. Networks can be missing in a dry run or after
// `down`.
//
// The override file normally declares managed networks as external, and compose fails if an external network is
// missing. A skipped network keeps its definition from the user's compose file, so compose can create it.
func (c *Compose) withoutAbsentNetworks(project *compose.Project) *compose.Project {
	marked := *project
	marked.Networks = maps.Clone(project.Networks)
	for key, n := range marked.Networks {
		isAbsent := c.managed[n.Name] != "" && c.inDocker[n.Name].id == ""
		// Setting External makes override() skip the network.
		n.External = n.External || isAbsent
		marked.Networks[key] = n
	}
	return &marked
}
