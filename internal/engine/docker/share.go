package docker

import (
	"bytes"
	"context"
	"maps"
	"os"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/engine/docker/dockerstate"
)

// serviceVerbs create no containers, and act on services.
var serviceVerbs = strings.Fields("attach build events exec images kill logs pause port ps pull push restart rm start stats stop top unpause wait")

// locate finds out which machines have the project. all, offline and unreadable are the results of compose.Placements.
func (c *Compose) locate(ctx context.Context, all []api.Placement, offline bool, unreadable error) error {
	if text, _ := os.ReadFile(c.saved); unreadable != nil && bytes.Contains(text, []byte(elsewhereProfile)) && c.line.Creates() { // no text without a saved override
		return api.Errorf(api.CodeUnreachable, "the agent does not answer, and this machine's services cannot be read: %w", unreadable).WithHint("repeat the command with sudo")
	}
	ps := []string{"ps", "--filter", compose.ProjectFilter(c.plan.Project)}
	c.cluster = &compose.Cluster{
		Env: c.env, Plan: c.plan, Line: c.line.Line, Namespace: dockerstate.Namespace,
		Containers: func(ctx context.Context) ([]string, error) {
			out, err := c.docker(ctx, append(ps, "--quiet", "--no-trunc")...)
			return strings.Fields(out), err
		},
		Services: func(ctx context.Context) ([]string, error) {
			services, _ := c.labelValues(ctx, "com.docker.compose.service", append(ps, "--all", "--filter", "label=com.docker.compose.oneoff=False")...) // the verb reports a dockerd that is down
			return services, ctx.Err()
		},
	}
	return c.cluster.Locate(ctx, all, offline)
}

// ask is locate with the agent's answer.
func (c *Compose) ask(ctx context.Context, cl *client.Client) error {
	all, offline, unreadable := compose.Placements(ctx, c.env, cl)
	return c.locate(ctx, all, offline, unreadable)
}

// wholeProject returns the project with the services of all profiles, if an override may be saved for it.
func (c *Compose) wholeProject(ctx context.Context) *compose.Project {
	named := !c.alone && len(c.line.Services()) > 0 // the project has only those services then
	if (c.saved != "" || named || c.selects(c.project)) && c.line.Verb != compose.OverrideVerb && c.line.Verb != "down" {
		if project, err := c.config(ctx, allProfiles...); err == nil { // a profile that is not in use may have errors
			return project
		}
	}
	return c.project
}

// runOnShare runs one of the serviceVerbs, on this machine's services if it names none.
func (c *Compose) runOnShare(ctx context.Context) error {
	cl, err := c.env.Dial()
	if err != nil {
		return c.exec()
	}
	defer cl.Close()
	all, offline, unreadable := compose.Placements(ctx, c.env, cl)
	if !compose.AnySplit(all) || c.load(ctx) != nil { // with the project's name, some verbs need no file
		return c.exec()
	}
	if err := c.locate(ctx, all, offline, unreadable); err != nil {
		return err
	}
	if err := c.cluster.Explain(ctx); err != nil {
		return err
	}
	if share := c.cluster.Share; share.Split() && slices.Contains([]string{"build", "pull", "push", "start", "restart"}, c.line.Verb) {
		here := slices.Concat(share.Here(), c.line.Services())
		if err := c.addOverride(override(c.project, nil, nil, selection(true, here))); err != nil || !slices.ContainsFunc(here, c.plan.Has) {
			return err
		}
	}
	return c.exec()
}

// nameServices makes the command line name the services, if an enabled profile such as `*` would
// start those of other machines in spite of the override.
func (c *Compose) nameServices(ctx context.Context, services, here []string) error {
	enabled, err := c.docker(ctx, c.line.With("config", "--services")...)
	if err != nil || !slices.ContainsFunc(strings.Fields(enabled), func(name string) bool { return !slices.Contains(here, name) }) {
		return err
	}
	if c.line.Verb != "up" {
		return api.Errorf(api.CodeInvalid, "the enabled profiles would start services of other machines").WithHint("name the profiles in place of `*`")
	}
	c.line.Rest = slices.Concat([]string{"--no-deps"}, c.line.Rest, services)
	return nil
}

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
	if loaded && c.cluster.ForgetDeleted(ctx, cl) {
		return nil
	}
	services := c.line.Args
	if len(services) > 0 && loaded && c.cluster.Share.Split() { // the service may be moving, and its dependents stay
		services = slices.Concat(services, c.plan.Dependents(services, func(service string, dep compose.Dependency) bool { return c.plan.Owner(service) == dep.Service }))
		if err := c.addOverride(override(c.project, nil, nil, withoutDependencies)); err != nil {
			return err
		}
	}
	if err := c.runChild(); err != nil {
		return err
	}
	if err := c.leaveNetworks(ctx, cl, services); err != nil {
		return err
	}
	if len(services) > 0 && loaded {
		c.saveRemaining(ctx, cl)
	}
	return nil
}

// saveRemaining follows `down SERVICE…`, with which a move begins. The project may be on this machine alone so far, and
// once the service runs elsewhere a plain `docker compose up` must not start it again on its old volume.
func (c *Compose) saveRemaining(ctx context.Context, cl *client.Client) {
	if !c.cluster.Share.Split() {
		ctx, cancel := context.WithTimeout(ctx, engine.CallTimeout)
		defer cancel()
		networks, _, _ := cl.Networks(ctx) // Down has warned of an agent that does not answer
		c.alone = isAlone(networks)
	}
	c.saveSelection(c.project)
}

// leaveNetworks is compose.Cluster.Down, and has the agent release the managed networks that this node has left. An
// external network gets its original settings back, because other projects may name it.
func (c *Compose) leaveNetworks(ctx context.Context, cl *client.Client, services []string) error {
	inDocker, _ := listNetworks(ctx, c.path) // the next call reports a dockerd that is down
	c.parts = partsOf(inDocker)
	// A stopped container of Docker has no address, and needs its networks at its next start.
	out, err := c.docker(ctx, "ps", "--all", "--format", `{{.Networks}}|{{.Label "`+labels.Network+`"}}`)
	if err != nil {
		return err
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
			delete(c.parts, name)
		}
	}
	if len(call.Networks) == 0 {
		return nil
	}
	result, err := convert(ctx, c.env, cl, call)
	for _, n := range result.Networks {
		if n.Blocked != "" {
			c.env.Warn("network %s remains, because %s", n.Name, n.Blocked)
		}
	}
	return err
}

// isExternal reports whether the file declares the Docker network with this name as external.
func (c *Compose) isExternal(name string) bool {
	return c.project != nil && slices.ContainsFunc(slices.Collect(maps.Values(c.project.Networks)), func(n compose.NetworkConfig) bool {
		return n.External && n.Name == name
	})
}
