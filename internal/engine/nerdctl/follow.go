package nerdctl

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/engine"
)

func (c *Compose) abortsOnExit() bool {
	return c.line.Switch("abort-on-container-exit") || c.line.Value("exit-code-from") != ""
}

// follow implements `up` in the foreground: it shows the logs until the containers have exited, and stops them after Ctrl-C.
func (d *deployment) follow(ctx context.Context) error {
	services := slices.DeleteFunc(slices.Clone(d.services), func(name string) bool { return slices.Contains(d.followers, name) })
	if len(replicasOf(d.containers, services...)) == 0 {
		return nil
	}
	args := []string{"logs", "--follow"}
	for _, flag := range []string{"no-color", "no-log-prefix"} {
		args = append(args, "--"+flag+"="+strconv.FormatBool(d.line.Switch(flag)))
	}
	ctx = context.WithoutCancel(ctx)
	var first []Container // the first containers that exited on their own
	monitor := func(_ int, ended <-chan struct{}) bool {
		for last := false; d.abortsOnExit() && !last; {
			last = chans.Closed(ended)
			if d.pause(ctx) == nil {
				first = where(replicasOf(d.containers, services...), func(k Container) bool { return !k.HasProcess() && !d.isJob(k.Service()) })
			}
			if len(first) > 0 {
				return d.stopInOrder(ctx, services) != nil // Interrupt the logs only on failure, so that no output is lost.
			}
		}
		return false
	}
	state, err := d.env.RunChild(d.path, d.line.Compose(nil, slices.Concat(args, []string{"--"}, services)...), monitor)
	stopErr := d.stopInOrder(ctx, services) // Stop the containers even if showing the logs failed.
	if err = cmp.Or(err, stopErr); err != nil {
		return err
	}
	if err := d.refresh(ctx); err != nil {
		return err
	}
	if from := d.line.Value("exit-code-from"); from != "" {
		first = replicasOf(d.containers, from)
	}
	if len(first) > 0 {
		return engine.ExitCode(first[0].State.ExitCode)
	}
	return engine.ExitStatusOf(state)
}

// stopInOrder stops each service before its dependencies.
func (d *deployment) stopInOrder(ctx context.Context, services []string) error {
	if err := d.refresh(ctx); err != nil {
		return err
	}
	for len(services) > 0 {
		var needed []string
		for _, service := range services {
			for _, dep := range d.plan.Dependencies(service, services) {
				needed = append(needed, dep.Service)
			}
		}
		unneeded := slices.DeleteFunc(slices.Clone(services), func(service string) bool { return slices.Contains(needed, service) })
		if err := d.stop(ctx, replicasOf(d.containers, unneeded...)); err != nil {
			return err
		}
		services = slices.Compact(slices.Sorted(slices.Values(needed)))
	}
	return nil
}
