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
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// locate works out which services belong to which machine, and stores the answer in c.cluster. It takes the results of
// compose.Placements:
//   - all: the services recorded for each machine.
//   - offline: true if the agent did not answer. The records then come from disk.
//   - unreadable: the error from reading the records from disk, or nil.
func (c *Compose) locate(ctx context.Context, all []api.Placement, offline bool, unreadable error) error {
	if unreadable != nil && c.savedDisablesServices() && c.line.Creates() {
		return api.Errorf(api.CodeUnreachable, "the agent does not answer, and this machine's services cannot be read: %w", unreadable).WithHint("repeat the command with sudo")
	}
	c.cluster = &compose.Cluster{
		Env: c.env, Plan: c.plan, Line: c.line.Line, Namespace: dockerstate.Namespace,
		Containers: func(ctx context.Context) ([]string, error) {
			out, err := c.docker(ctx, "ps", "--filter", compose.ProjectFilter(c.plan.Project), "--quiet", "--no-trunc")
			return strings.Fields(out), err
		},
		Services: func(ctx context.Context) (services []string, err error) {
			containers, err := projectContainers(ctx, c.path, c.plan.Project)
			for _, k := range containers {
				services = append(services, k.service())
			}
			return services, cmp.Or(ctx.Err(), engine.PassOn(err, c.env.Stderr))
		},
		Remove: c.removeServices, ReadWhole: c.planWhole,
	}
	return c.cluster.Locate(ctx, all, offline)
}

// ask queries the agent for each machine's services, and initializes c.cluster from the answer.
func (c *Compose) ask(ctx context.Context, cl *client.Client) error {
	all, offline, unreadable := compose.Placements(ctx, c.env, cl)
	return c.locate(ctx, all, offline, unreadable)
}

// readWhole loads the project with all profiles enabled into c.whole. After one successful call, further calls do
// nothing.
func (c *Compose) readWhole(ctx context.Context) (err error) {
	if slices.Equal(c.loadedBy, allProfiles) {
		c.whole = c.project
	}
	if c.whole == nil {
		c.whole, err = c.config(ctx, allProfiles...)
	}
	return err
}

// planWhole returns a Plan for every service of the project, regardless of compose profiles. The second result lists
// only the services that are currently enabled. planWhole implements compose.Cluster.ReadWhole.
func (c *Compose) planWhole(ctx context.Context) (whole *compose.Plan, enabled []string, err error) {
	if err := c.readWhole(ctx); err != nil {
		return nil, nil, err
	}
	whole = newPlan(c.whole, nil)
	switch {
	case !whole.HasProfiles():
		return whole, whole.Services(nil, false), nil
	case slices.Equal(c.loadedBy, []string{"config"}):
		return whole, c.plan.Services(nil, false), nil
	}
	out, err := c.docker(ctx, c.line.With("config", "--services")...)
	return whole, strings.Fields(out), err
}

// wholeProject returns the project with the services of all compose profiles, if available. Otherwise it returns
// c.project.
func (c *Compose) wholeProject(ctx context.Context) *compose.Project {
	// A saved override file must also cover the services of disabled profiles, because the user may enable them later.
	// Loading them takes another compose call, so do it only if this command may save such a file.
	if c.saved != "" || c.needsOverride(c.project) {
		_ = c.readWhole(ctx) // An error in an unused profile must not fail the command.
	}
	return cmp.Or(c.whole, c.project)
}

// runOnLocalServices runs one of the serviceVerbs. If the command line names no service, the verb applies to this machine's
// services.
func (c *Compose) runOnLocalServices(ctx context.Context) error {
	cl, err := c.env.Dial()
	if err != nil {
		return c.exec()
	}
	defer cl.Close()
	all, offline, unreadable := compose.Placements(ctx, c.env, cl)
	// If the project cannot be loaded, run Docker anyway: some verbs need only the project's name.
	if !compose.AnySplit(all) || c.load(ctx) != nil {
		return c.exec()
	}
	if err := c.locate(ctx, all, offline, unreadable); err != nil {
		return err
	}
	if err := c.cluster.Explain(ctx); err != nil {
		return err
	}
	if local := c.cluster.Local; local.Split() && slices.Contains([]string{"build", "pull", "push", "start", "restart"}, c.line.Verb) {
		here := slices.Concat(local.Here(), c.line.Services())
		if err := c.addOverride(override(c.project, nil, nil, c.selectionOf(c.project, here).lines)); err != nil || !slices.ContainsFunc(here, c.plan.Has) {
			return err
		}
	}
	return c.exec()
}

// restrictToLocalServices keeps `--profile '*'` from starting other machines' services. Stellar disables those services
// by moving them to unused profiles, but the wildcard enables every profile.
//
// here lists all services of this machine, and services lists the ones that this command should start. If compose would
// enable anything outside here, the services to start are appended to the command line. That is done only for `up`.
// Other commands, such as `create`, get an error instead.
func (c *Compose) restrictToLocalServices(ctx context.Context, services, here []string) error {
	enabled, err := c.docker(ctx, c.line.With("config", "--services")...)
	isElsewhere := func(name string) bool { return !slices.Contains(here, name) }
	if err != nil || !slices.ContainsFunc(strings.Fields(enabled), isElsewhere) {
		return err
	}
	// With an empty list, `up` would start every enabled service.
	if c.line.Verb != "up" || len(services) == 0 {
		return api.Errorf(api.CodeInvalid, "the enabled profiles would start services of other machines").WithHint("name the profiles in place of `*`")
	}
	// List the services explicitly, so that `up` starts nothing else.
	c.line.Rest = slices.Concat([]string{"--no-deps"}, c.line.Rest, services)
	return nil
}
