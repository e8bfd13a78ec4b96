package nerdctl

import (
	"context"
	"slices"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// Under the restart policy "always", containerd 1.7 also restarts a container that nerdctl has stopped. If that happens between
// the stop and the removal, nerdctl either kills the restarted program or fails to remove the container.

// disableRestarts suspends the restart policy "always" of containers that are about to be removed or replaced. Call it
// before stopping them. Run restores the policy if the command fails. If the command is killed, the next `up` or `start`
// restores it, and so does the agent's next start.
func (c *Compose) disableRestarts(ctx context.Context, containers []Container) {
	for _, k := range containers {
		if k.Config.Labels[nerdctlstate.RestartPolicy] != "always" && !k.hasSuspendedPolicy() {
			continue
		}
		c.restartsDisabled = append(c.restartsDisabled, k)
		err := c.withContainerd(func(containerd *events.Client) error { return containerd.SuspendRestartPolicy(ctx, c.keyOf(k)) })
		if err != nil && ctx.Err() == nil {
			c.env.Warn("containerd may restart the container %s before its removal, because its restart policy cannot be switched off: %v", k.Name, err)
		}
	}
}

// restoreRestarts undoes disableRestarts for the containers that still exist, even if ctx has ended.
func (c *Compose) restoreRestarts(ctx context.Context, containers []Container) {
	ctx = context.WithoutCancel(ctx)
	for _, k := range containers {
		err := c.withContainerd(func(containerd *events.Client) error { return containerd.RestoreRestartPolicy(ctx, c.keyOf(k)) })
		if err != nil {
			fix := shellCommand(slices.Concat([]string{"nerdctl"}, c.line.global, []string{"update", "--restart=always", k.Name}))
			c.env.Warn("cannot switch the restart policy of the container %s back on: %v; run `%s`", k.Name, err, fix)
		}
	}
}

// hasSuspendedPolicy reports whether an earlier command has left the container's restart policy suspended.
func (c Container) hasSuspendedPolicy() bool {
	return c.Config.Labels[nerdctlstate.SuspendedRestart] != ""
}

func (c *Compose) keyOf(k Container) events.Key {
	return events.Key{Namespace: c.line.Namespace(c.env.Getenv), ID: k.ID}
}

// withContainerd calls use with a client of the containerd that nerdctl uses.
func (c *Compose) withContainerd(use func(*events.Client) error) error {
	containerd, err := events.New(events.Config{Address: c.line.Address(c.env.Getenv)})
	if err != nil {
		return err
	}
	defer func() { _ = containerd.Close() }() // No call is still in progress.
	return use(containerd)
}
