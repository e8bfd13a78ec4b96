package dockerstate

import (
	"context"
	"strings"

	"stellar.io/stellar/internal/base/publish"
)

// RefusedPorts returns the published ports of each container that has not started because an address was in use,
// by the container's name. It returns those that it has found when a call fails.
func (a *API) RefusedPorts(ctx context.Context) map[string][]publish.Port {
	var list []struct{ ID string }
	_ = a.Get(ctx, "/containers/json", `{"status":["created","exited"]}`, &list) // empty after an error
	refused := map[string][]publish.Port{}
	for _, listed := range list {
		var c struct {
			Name       string
			State      struct{ Error string }
			HostConfig struct{ PortBindings portBindings }
		}
		if a.Get(ctx, "/containers/"+listed.ID+"/json", "", &c) == nil && strings.Contains(c.State.Error, "address already in use") {
			refused[strings.TrimPrefix(c.Name, "/")] = c.HostConfig.PortBindings.ports()
		}
	}
	return refused
}
