package main

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/runtime/startwatch"
)

// up serves the verbs that create containers. Whatever can be checked is checked before nerdctl
// replaces a running container.
func (c *composeCmd) up(ctx context.Context) error {
	before, err := c.containers(ctx)
	if err != nil {
		return err
	}
	sharers := c.staleSharers(before)
	services, err := c.selectServices(before)
	if err != nil {
		return err
	}
	need, err := c.plan.Select(services)
	if err != nil {
		return api.Errorf(api.CodeInvalid, "%w", err)
	}
	for _, warning := range need.Warnings {
		c.app.warn("%s", warning)
	}
	if len(need.Networks) == 0 {
		return c.exec()
	}
	cl, err := c.app.dial()
	if err != nil {
		return err
	}
	defer cl.Close()
	c.warnIPv6Off(ctx, cl, need.Networks)
	for _, warning := range c.app.portWarnings(ctx, need.Mappings) {
		c.app.warn("%s", warning)
	}
	watch, err := c.watch(ctx, cl)
	if err != nil {
		return err
	}
	defer watch.Close()
	if err := c.checkPorts(ctx, cl, need.Ports, services, before); err != nil {
		return err
	}
	added, err := c.networks().create(ctx, cl, need.Networks)
	early := false
	if err == nil && len(sharers) > 0 {
		early = true
		_, err = c.nerdctl(ctx, append([]string{"stop"}, sharers...)...)
	}
	if err == nil {
		early, err = c.supervise(ctx, watch)
	}
	if err != nil && len(added) > 0 {
		c.rollBack(context.WithoutCancel(ctx), cl, added, before, early)
	}
	if err != nil && early {
		c.startAgain(context.WithoutCancel(ctx), sharers)
	}
	return err
}

// startAgain starts the containers that were stopped for a recreation that has not happened.
func (c *composeCmd) startAgain(ctx context.Context, ids []string) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for _, id := range ids {
		_, _ = c.nerdctl(ctx, "start", id) // fails if it, or its owner, has been replaced
	}
}

// staleSharers returns the running containers in the network namespace of a service that `up` is about to
// recreate, and adds their services to the command line. They must stop first: while the namespace
// exists it keeps the addresses and ports that the new container asks for.
func (c *composeCmd) staleSharers(existing []composeContainer) (ids []string) {
	if c.line.Verb != "up" || c.line.Switch("no-recreate") {
		return nil
	}
	services := c.plan.Services(c.line.Args, !c.line.Switch("no-deps"))
	for _, k := range existing {
		owner, digest := c.plan.Owner(k.service)
		if !slices.Contains(services, owner) || digest == k.ownerDigest && !c.line.Switch("force-recreate") {
			continue
		}
		if k.running {
			ids = append(ids, k.id)
		}
		if len(c.line.Args) > 0 && !slices.Contains(c.line.Args, k.service) {
			c.line.Args = append(c.line.Args, k.service)
		}
	}
	return ids
}

// selectServices returns the services that the command line starts, and adds the override.
func (c *composeCmd) selectServices(existing []composeContainer) ([]string, error) {
	names, run := c.line.Args, c.line.Verb == "run"
	if run {
		names = names[:1]
	}
	noDeps, removeOrphans := c.line.Switch("no-deps") && len(names) > 0, c.line.Switch("remove-orphans")
	services := c.plan.Services(names, !noDeps)
	switch {
	case noDeps && removeOrphans && !run:
		return nil, api.Errorf(api.CodeInvalid, "with --no-deps, --remove-orphans would remove the containers of the dependencies").WithHint("omit one of the two flags")
	case run && !removeOrphans:
		// nerdctl would start a second container for each dependency, with its name and volumes.
		services = slices.DeleteFunc(services, func(name string) bool {
			return name != names[0] && slices.ContainsFunc(existing, func(k composeContainer) bool { return k.running && k.service == name })
		})
	case run || !noDeps:
		return services, c.addOverride(nil)
	}
	return services, c.addOverride(services)
}

// start serves `start` and `restart`.
func (c *composeCmd) start(ctx context.Context) error {
	existing, err := c.containers(ctx)
	if err != nil {
		return err
	}
	// nerdctl refuses a service without a container, but that may be on another machine.
	here := slices.DeleteFunc(c.plan.Services(nil, false), func(name string) bool {
		return !slices.Contains(c.line.Args, name) && !slices.ContainsFunc(existing, func(k composeContainer) bool { return k.service == name })
	})
	if len(here) == 0 {
		here = nil
	}
	if err := c.addOverride(here); err != nil {
		return err
	}
	if !slices.ContainsFunc(here, c.plan.Strict) {
		return c.exec()
	}
	cl, err := c.app.dial()
	if err != nil {
		return err
	}
	defer cl.Close()
	watch, err := c.watch(ctx, cl)
	if api.CodeOf(err) == api.CodeUnreachable {
		c.app.warn("the containers have no network until the agent runs: %v", err)
		return c.exec()
	}
	if err != nil {
		return err
	}
	defer watch.Close()
	_, err = c.supervise(ctx, watch)
	return err
}

func (c *composeCmd) runtime() startwatch.Nerdctl {
	return append(startwatch.Nerdctl{c.path}, c.line.Global()...)
}

// watch follows the project's containers for rejections.
func (c *composeCmd) watch(ctx context.Context, cl *client.Client) (*startwatch.Watch, error) {
	namespace := c.line.Namespace(c.app.getenv)
	return startwatch.Start(ctx, cl, c.runtime(), func(e api.Endpoint) bool {
		return e.Namespace == namespace && c.plan.Strict(c.plan.ServiceOf(e.Name))
	})
}

// supervise runs nerdctl and waits until the containers that it started have their networks. A
// rejection takes precedence over nerdctl's exit status. early reports that the project has not
// got as far as running; otherwise its containers may have worked for days.
func (c *composeCmd) supervise(ctx context.Context, watch *startwatch.Watch) (early bool, err error) {
	if err := ctx.Err(); err != nil {
		return true, err
	}
	finish := sync.OnceValue(func() error {
		defer watch.Close() // what happens to the containers later is not this command's
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), waitTimeout)
		defer cancel()
		ids, err := c.runtime().Running(ctx, c.projectFilter())
		rejected := watch.Finish(ctx, ids...)
		for _, warning := range watch.Warnings() {
			c.app.warn("%s", warning)
		}
		if err != nil {
			c.app.warn("cannot tell whether all containers have their networks: %v", err)
		}
		return rejected
	})
	var monitor func(int, <-chan struct{}) bool
	started := false
	if c.line.Verb == "up" && !c.line.Switch("detach") {
		monitor = func(pid int, ended <-chan struct{}) bool {
			if !awaitLogs(pid, ended, watch.Failed()) {
				return chans.Closed(watch.Failed())
			}
			started = finish() == nil
			return !started
		}
	}
	status, err := c.runNerdctl(monitor)
	if err != nil {
		return false, err
	}
	if status != 0 {
		err = exitStatus{status}
	}
	rejected := finish()
	// --abort-on-container-exit can end a started project before the monitor has seen it.
	started = started || rejected == nil && status.Exited() && c.line.Switch("abort-on-container-exit")
	return !started && c.line.Verb != "run", cmp.Or(rejected, err)
}

// awaitLogs waits until an `up` in the foreground has started all services. nerdctl then follows
// their logs, and no longer ignores SIGINT. It returns false if one of the channels is closed first.
func awaitLogs(pid int, ended, failed <-chan struct{}) bool {
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for ignored := false; ; {
		select {
		case <-ended:
			return false
		case <-failed:
			return false
		case <-ticker.C:
		}
		if ignoresSIGINT(pid) {
			ignored = true
			ticker.Reset(100 * time.Millisecond)
		} else if ignored && syscall.Kill(pid, 0) == nil {
			return true
		}
	}
}

// runNerdctl runs the command line. For `up` and `create` it keeps Ctrl-C from the commands that
// nerdctl starts: an interrupted `nerdctl run` can leave its container's name reserved for good.
// They inherit an ignored SIGINT, and runChild ends nerdctl itself with SIGTERM.
func (c *composeCmd) runNerdctl(monitor func(int, <-chan struct{}) bool) (syscall.WaitStatus, error) {
	path, args := c.path, c.line.Argv()
	if c.line.Verb == "up" || c.line.Verb == "create" {
		path, args = "/bin/sh", append([]string{"-c", `trap '' INT; exec "$0" "$@"`, path}, args...)
	}
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, syscall.SIGINT)
	state, err := c.app.runChild(path, args, monitor)
	signal.Stop(interrupts)
	if err != nil {
		return 0, err
	}
	status, _ := state.Sys().(syscall.WaitStatus) // always one on Linux
	if status.Signal() == syscall.SIGTERM && len(interrupts) > 0 {
		status = syscall.WaitStatus(syscall.SIGINT)
	}
	return status, nil
}

// rollBack leaves the networks that this call added. With containers it first removes those that
// the call created; their named volumes stay.
func (c *composeCmd) rollBack(ctx context.Context, cl *client.Client, added map[string][]string, before []composeContainer, containers bool) {
	ctx, cancel := context.WithTimeout(ctx, 5*waitTimeout)
	defer cancel()
	var err error
	if containers {
		err = c.removeNew(ctx, before)
	}
	for project, networks := range added {
		_, leaveErr := c.networks().leave(ctx, cl, project, networks)
		err = errors.Join(err, leaveErr)
	}
	if err != nil {
		c.app.warn("the project's networks may remain until `stellar compose down`: %v", err)
	}
}

func (c *composeCmd) removeNew(ctx context.Context, before []composeContainer) error {
	now, err := c.containers(ctx)
	if err != nil {
		return err
	}
	var group errgroup.Group
	for _, k := range now {
		if slices.ContainsFunc(before, func(old composeContainer) bool { return old.name == k.name }) {
			continue
		}
		group.Go(func() error {
			if k.running { // a database may be initialising its volume
				_, _ = c.nerdctl(ctx, "stop", k.id) // rm kills it if this fails
			}
			_, err := c.nerdctl(ctx, "rm", "--force", "--volumes", k.id)
			return err
		})
	}
	return group.Wait()
}
