package docker

import (
	"context"
	"slices"
	"time"
)

// Compose 5 restarts the dependents of a service that it recreates, for example for a second interface, but not the
// sidecars of those dependents. Such a sidecar keeps running in a network namespace that has no interface any more.

// sidecar pairs a running container with its owner, the running container whose network namespace it shares.
type sidecar struct{ container, owner container }

// sidecars returns the project's running sidecars. It calls Docker only if the compose file declares a sidecar.
func (c *Compose) sidecars(ctx context.Context) (list []sidecar) {
	if !slices.ContainsFunc(c.plan.Services(nil, false), func(name string) bool { return c.plan.Owner(name) != "" }) {
		return nil
	}
	all, _ := projectContainers(ctx, c.path, c.plan.Project) // Compose reports a dockerd that is down.
	running := slices.DeleteFunc(all, func(k container) bool { return !k.State.Running })
	for _, k := range running {
		if i := slices.IndexFunc(running, func(owner container) bool { return k.HostConfig.NetworkMode == "container:"+owner.ID }); i >= 0 {
			list = append(list, sidecar{k, running[i]})
		}
	}
	return list
}

// predictSidecarRestarts is the dry run of restartDisconnectedSidecars.
func (c *Compose) predictSidecarRestarts(ctx context.Context) {
	for _, s := range c.sidecars(ctx) {
		c.env.Say("If compose restarts %s, its sidecar %s restarts too.", s.owner.name(), s.container.name())
	}
}

// restartDisconnectedSidecars restarts the sidecars that lost their network because compose restarted only their owner.
// It ignores owners that started before since.
func (c *Compose) restartDisconnectedSidecars(ctx context.Context, since time.Time) error {
	for _, s := range c.sidecars(ctx) {
		if ownerStart := s.owner.State.StartedAt; ownerStart.Before(since) || ownerStart.Before(s.container.State.StartedAt) {
			continue
		}
		c.env.Say("Restarting %s, which lost its network when compose restarted %s.", s.container.name(), s.owner.name())
		if _, err := c.docker(ctx, "restart", s.container.ID); err != nil {
			return err
		}
	}
	return nil
}
