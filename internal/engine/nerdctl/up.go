package nerdctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/engine/startwatch"
)

// up implements the verbs that create containers. It performs all possible checks before it stops any running container.
func (c *Compose) up(ctx context.Context) error {
	d, err := c.newDeployment(ctx)
	if err != nil {
		return err
	}
	cl, err := c.env.Connect(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := d.selectServices(ctx, cl); err != nil {
		return err
	}
	if len(d.services) == 0 && c.cluster.Local.Split() {
		if err := c.cluster.Approve(ctx, cl, nil, nil); err != nil {
			return err
		}
		return errors.Join(c.cluster.Record(ctx, cl), c.cluster.UpWithoutServices(ctx, cl))
	}
	need, err := c.plan.Select(d.services)
	if err != nil {
		return api.Errorf(api.CodeInvalid, "%w", err)
	}
	c.cluster.WarnIfNothingJoins(d.services)
	for _, warning := range need.Warnings {
		c.env.Warn("%s", warning)
	}
	before := d.containers
	var added map[string][]string
	if len(need.Networks) > 0 {
		if d.watch, err = c.watch(ctx, cl); err != nil {
			return err
		}
		defer d.watch.Close()
		added, err = d.prepareNetworks(ctx, cl, need)
	} else {
		err = c.cluster.Approve(ctx, cl, nil, nil)
	}
	if err == nil {
		err = c.cluster.Record(ctx, cl)
	}
	if err == nil {
		err = d.deploy(ctx, cl)
		c.cluster.ForgetDeleted(ctx, cl)
	}
	if _, programFailed := errors.AsType[*conditionError](err); err != nil && !programFailed && len(added) > 0 { // Keep a failed program's container, for its logs.
		c.rollBack(context.WithoutCancel(ctx), cl, added, before)
	}
	if err != nil || c.line.Verb != "up" || d.createOnly {
		return err
	}
	switch {
	case c.line.Switch("wait"):
		return d.awaitServices(ctx)
	case c.line.Switch("detach"):
		return nil
	}
	return d.follow(ctx)
}

// newDeployment validates the command line, and returns a deployment that knows the project's existing containers. It
// also adds Stellar's compose override file to nerdctl's arguments.
func (c *Compose) newDeployment(ctx context.Context) (d *deployment, err error) {
	d = c.emptyDeployment()
	d.createOnly = c.line.Verb == "create" || c.line.Switch("no-start")
	if d.scale, err = c.line.Scale(); err != nil {
		return nil, api.Errorf(api.CodeInvalid, "%w", err)
	}
	for _, flag := range []string{"timeout", "wait-timeout"} {
		if _, err := strconv.ParseUint(cmp.Or(c.line.Value(flag), "0"), 10, 31); err != nil {
			return nil, api.Errorf(api.CodeInvalid, "--%s %q is not a number of seconds", flag, c.line.Value(flag))
		}
	}
	switch {
	case c.abortsOnExit() && (c.line.Switch("detach") || c.line.Switch("wait")):
		return nil, api.Errorf(api.CodeInvalid, "--abort-on-container-exit and --exit-code-from cannot be combined with --detach or --wait")
	case c.line.Switch("service-ports") && c.line.Value("publish") != "":
		return nil, api.Errorf(api.CodeInvalid, "--service-ports cannot be combined with --publish")
	}
	if err := c.requireServices(slices.Concat(c.line.Services(), c.line.Values("exit-code-from"), slices.Collect(maps.Keys(d.scale)))...); err != nil {
		return nil, err
	}
	if err := d.refresh(ctx); err != nil {
		return nil, err
	}
	d.orphans = c.orphans(ctx, d.containers)
	return d, errors.Join(c.addOverride(nil), SetHostGateway(c.env.Getenv))
}

// selectServices selects this machine's services for the command, and their running sidecars.
func (d *deployment) selectServices(ctx context.Context, cl *client.Client) (err error) {
	if err := d.locate(ctx, cl); err != nil {
		return err
	}
	if d.services, err = d.cluster.Select(ctx, cl); err == nil && d.oneOff == nil {
		d.addFollowers(func(service string, dep compose.Dependency) bool { return d.plan.Owner(service) == dep.Service })
	}
	return err
}

// prepareNetworks checks the ports, and creates or joins the networks. It returns the networks that it has added to this
// node, even after an error.
func (d *deployment) prepareNetworks(ctx context.Context, cl *client.Client, need compose.Selection) (map[string][]string, error) {
	d.warnIPv6Off(ctx, need.Networks)
	if err := errors.Join(d.env.CheckMappings(ctx, need.Mappings, d.env.Warn), d.checkPorts(ctx, cl, need.Ports)); err != nil {
		return nil, err
	}
	actions, err := d.announceExposure(ctx, cl, need.Networks)
	if err != nil {
		return nil, err
	}
	if err := d.cluster.Approve(ctx, cl, need.Networks, actions); err != nil {
		return nil, err
	}
	added, err := d.cluster.Create(ctx, cl, need.Networks)
	for _, n := range need.Networks {
		if err == nil && (n.External || n.Named) {
			err = d.env.MakeRoom(ctx, n.Name, need.Addresses[n.Name]...)
		}
	}
	return added, err
}

// announceExposure announces the containers that the deployment adds to discovery, and an exit that a renamed project has
// lost. It returns the actions that the user must confirm.
func (d *deployment) announceExposure(ctx context.Context, cl *client.Client, networks []compose.Network) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, engine.WaitTimeout)
	defer cancel()
	existing, _, err := cl.Networks(ctx)
	if err != nil {
		return nil, err
	}
	d.cluster.WarnOfLostExits(networks, existing, "")
	exposure := d.cluster.NewExposure(d.services, d.scale, existing)
	exposure.DropListed(ctx, cl)
	return exposure.Announce(d.env), nil
}

// start implements `compose start` and `compose restart`. It skips dependencies that have no container, because they may run
// on another machine.
func (c *Compose) start(ctx context.Context) error {
	if flags := c.line.passed; len(flags) > 0 {
		return api.Errorf(api.CodeInvalid, "unknown flag: %s", flags[0])
	}
	d := c.emptyDeployment()
	d.services = c.plan.Services(c.line.Args, true)
	if err := c.requireServices(c.line.Args...); err != nil {
		return err
	}
	if err := d.refresh(ctx); err != nil {
		return err
	}
	step := d.startExisting
	if c.line.Verb == "restart" {
		d.services, d.ignoreConditions, step = c.namedServices(), true, d.restart
		d.addFollowers(func(service string, dep compose.Dependency) bool {
			return dep.Restart && !c.line.Switch("no-deps") || c.plan.Owner(service) == dep.Service
		})
	}
	absent := func(service string) bool { return len(replicasOf(d.containers, service)) == 0 }
	mustExist := len(c.line.Args) > 0 || len(d.containers) == 0
	if i := slices.IndexFunc(c.namedServices(), absent); c.line.Verb == "start" && i >= 0 && mustExist {
		return fmt.Errorf("service %s has no container to start", c.namedServices()[i])
	}
	d.services = slices.DeleteFunc(slices.Clone(d.services), absent)
	if slices.ContainsFunc(d.services, c.plan.Strict) {
		cl, err := c.env.Dial()
		if err != nil {
			return err
		}
		defer cl.Close()
		if d.watch, err = c.watch(ctx, cl); api.CodeOf(err) == api.CodeUnreachable {
			c.env.Warn("the containers have no network until the agent runs: %v", err)
		} else if err != nil {
			return err
		}
	}
	return d.finish(ctx, d.inOrder(ctx, func(ctx context.Context, pending []string, next int) ([]string, error) {
		return []string{pending[next]}, step(ctx, pending[next])
	}))
}

// watch starts watching for containers of the project that the agent rejects.
func (c *Compose) watch(ctx context.Context, cl *client.Client) (*startwatch.Watch, error) {
	namespace := c.line.Namespace(c.env.Getenv)
	return startwatch.Start(ctx, cl, c.client(), func(e api.Endpoint) bool {
		return e.Namespace == namespace && c.plan.Strict(c.plan.ServiceOf(e.Name))
	})
}

// rollBack undoes a failed command. First it removes the newly created containers, unless the command was
// `compose run`. Then it removes this node from the networks that the command added. Named volumes are kept.
func (c *Compose) rollBack(ctx context.Context, cl *client.Client, added map[string][]string, before []Container) {
	ctx, cancel := context.WithTimeout(ctx, 5*engine.WaitTimeout)
	defer cancel()
	var err error
	if c.oneOff == nil {
		err = c.removeNew(ctx, before)
	}
	for project, networks := range added {
		_, leaveErr := c.cluster.Leave(ctx, cl, project, networks)
		err = errors.Join(err, leaveErr)
	}
	if err != nil {
		c.env.Warn("the project's networks may remain until `stellar compose down`: %v", err)
	}
}

func (c *Compose) removeNew(ctx context.Context, before []Container) error {
	now, err := c.containers(ctx)
	if err != nil {
		return err
	}
	created := where(now, func(k Container) bool {
		return !slices.ContainsFunc(before, func(old Container) bool { return old.Name == k.Name })
	})
	c.disableRestarts(ctx, created)
	_ = c.stop(ctx, created) // Try a graceful stop first, because a database may be initialising its volume.
	return c.each(ctx, "Removing", created, "rm", "--force", "--volumes")
}

// down removes the containers, and then leaves the networks that no container of this node uses.
func (c *Compose) down(ctx context.Context, cl *client.Client) error {
	c.cluster.RecordDiscovered(ctx, cl)
	if served, err := c.cluster.RemoveDeleted(ctx); served || err != nil {
		if err == nil {
			c.cluster.Down(ctx, cl, c.line.Args)
		}
		return err
	}
	if err := c.requireServices(c.line.Args...); err != nil {
		return err
	}
	existing, err := c.containers(ctx)
	if err != nil {
		return err
	}
	services, all := c.namedServices(), len(c.line.Args) == 0
	if !all { // Remove sidecars too, because they would keep the services' addresses in use.
		services = slices.Concat(services, c.plan.Sidecars(services))
		c.line.Args = services
	}
	own := where(existing, func(k Container) bool { return slices.Contains(services, k.Service()) })
	others := append(c.orphans(ctx, existing), where(own, Container.OneOff)...)
	if err := c.addOverride(services); err != nil {
		return err
	}
	if _, err := c.stopOutsiders(ctx, own); err != nil {
		return err
	}
	if err := c.remove(ctx, others); err != nil {
		return err
	}
	c.disableRestarts(ctx, replicasOf(existing, services...))
	if seconds := c.line.Value("timeout"); seconds != "" {
		if err := c.runCompose(append(c.line.Compose(nil, "stop", "--timeout="+seconds, "--"), services...)); err != nil {
			return err
		}
	}
	if err := c.runCompose(c.line.Argv()); err != nil {
		return err
	}
	for _, k := range slices.Concat(own, others) {
		if volumes := slices.Collect(maps.Values(k.AnonymousVolumes())); c.line.Switch("volumes") && len(volumes) > 0 {
			// Remove inherited anonymous volumes, which nerdctl leaves behind. Errors are expected for volumes that are already gone or still in
			// use.
			_, _ = c.client().Output(ctx, append([]string{"volume", "rm"}, volumes...)...)
		}
	}
	c.cluster.Down(ctx, cl, c.line.Args)
	return nil
}
