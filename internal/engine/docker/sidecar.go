package docker

import (
	"context"
	"slices"
)

// A sidecar is a container that shares another container's network namespace. When Compose 5 recreates a service, it
// also restarts the dependent services. It does not restart their sidecars. Such a sidecar keeps running in the
// old network namespace, which no longer has an interface.

// sidecar pairs a running container with its owner, the running container whose network namespace it shares.
type sidecar struct{ container, owner container }

// sidecars returns the project's running sidecars. It calls Docker only if the compose file declares a sidecar.
func (c *Compose) sidecars(ctx context.Context) (list []sidecar) {
	if !slices.ContainsFunc(c.plan.Services(nil, false), func(name string) bool { return c.plan.Owner(name) != "" }) {
		return nil
	}
	all, _ := projectContainers(ctx, c.path, c.plan.Project) // If dockerd is down, the compose command reports that.
	running := slices.DeleteFunc(all, func(k container) bool { return !k.State.Running })
	for _, k := range running {
		if i := slices.IndexFunc(running, func(owner container) bool { return k.HostConfig.NetworkMode.Container() == owner.ID }); i >= 0 {
			list = append(list, sidecar{k, running[i]})
		}
	}
	return list
}

// predictSidecarRestarts prints, for a dry run, which sidecars restartDisconnectedSidecars might restart.
func (c *Compose) predictSidecarRestarts(ctx context.Context) {
	for _, s := range c.sidecars(ctx) {
		c.env.Say("If compose restarts %s, its sidecar %s restarts too.", s.owner.name(), s.container.name())
	}
}

// restartDisconnectedSidecars restarts the sidecars that have lost their network. A sidecar shares the network
// namespace of an owner container, and loses its network when compose restarts only the owner. That may also have
// happened in an earlier command, which was killed before this step.
func (c *Compose) restartDisconnectedSidecars(ctx context.Context) error {
	for _, s := range c.sidecars(ctx) {
		if !s.owner.State.StartedAt.After(s.container.State.StartedAt) {
			continue
		}
		c.env.Say("Restarting %s, which lost its network when compose restarted %s.", s.container.name(), s.owner.name())
		if _, err := c.docker(ctx, "restart", s.container.ID); err != nil {
			return err
		}
	}
	return nil
}
