package nerdctl

import (
	"context"
	"slices"
	"sync"

	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// Under the restart policy "always", containerd 1.7 also restarts a container that nerdctl has stopped. If that happens between
// the stop and the removal, nerdctl either kills the restarted program or fails to remove the container.

// disableRestarts switches off the restart policy "always" of containers that are about to be removed or replaced. Call it
// before stopping them. Run restores the policy if the command fails.
func (c *Compose) disableRestarts(ctx context.Context, containers []Container) {
	affected := where(containers, func(k Container) bool { return k.Config.Labels[nerdctlstate.RestartPolicy] == "always" })
	c.restartsDisabled = append(c.restartsDisabled, affected...)
	c.setRestartPolicy(ctx, affected, "no", func(name string, err error) {
		c.env.Warn("containerd may restart the container %s before its removal, because its restart policy cannot be switched off: %v", name, err)
	})
}

// restoreRestarts undoes disableRestarts for the containers that still exist.
func (c *Compose) restoreRestarts(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engine.WaitTimeout)
	defer cancel()
	c.setRestartPolicy(ctx, c.restartsDisabled, "always", func(name string, err error) {
		fix := shellCommand(slices.Concat([]string{"nerdctl"}, c.line.global, []string{"update", "--restart=always", name}))
		c.env.Warn("cannot switch the restart policy of the container %s back on: %v; run `%s`", name, err, fix)
	})
}

// setRestartPolicy changes the restart policy of the containers in parallel. It calls warn for each failure, unless the
// container no longer exists.
func (c *Compose) setRestartPolicy(ctx context.Context, containers []Container, policy string, warn func(name string, err error)) {
	failures := make([]error, len(containers))
	var updates sync.WaitGroup
	for i, k := range containers {
		updates.Go(func() { _, failures[i] = c.client().Output(ctx, "update", "--restart="+policy, k.ID) })
	}
	updates.Wait()
	for i, k := range containers {
		if failures[i] == nil {
			continue
		}
		if found, _ := c.inspect(ctx, k.ID); len(found) > 0 { // Inspecting fails once the command has been interrupted.
			warn(k.Name, failures[i])
		}
	}
}
