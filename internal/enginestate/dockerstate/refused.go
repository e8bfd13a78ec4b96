package dockerstate

import (
	"context"
	"strings"

	"stellar.io/stellar/internal/base/publish"
)

// RefusedPorts returns the published ports of each container that failed to start with "address already in use", keyed
// by container name. It ignores API errors, so the result may be incomplete.
func (a *API) RefusedPorts(ctx context.Context) map[string][]publish.Port {
	var list []struct{ ID string }
	_ = a.Get(ctx, "/containers/json", `{"status":["created","exited"]}`, &list) // After an error the list is empty.
	refused := map[string][]publish.Port{}
	for _, listed := range list {
		c, _ := a.Inspect(ctx, listed.ID)
		if strings.Contains(c.State.Error, "address already in use") {
			refused[strings.TrimPrefix(c.Name, "/")] = c.HostConfig.PortBindings.ports()
		}
	}
	return refused
}

// PublishedPorts returns the ports that a container publishes. The result is empty after an error.
func (a *API) PublishedPorts(ctx context.Context, id string) []publish.Port {
	c, _ := a.Inspect(ctx, id)
	return c.HostConfig.PortBindings.ports()
}
