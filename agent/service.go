package agent

import (
	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// hideIfStray removes the container's DNS names if the container is a stray copy, and reports whether it is one. The
// names are cleared in list, which holds the container's configuration for each network.
//
// A stray copy duplicates a compose service that is assigned to another node. An example is a second database with its
// own empty volume. Clients must not reach such a copy through DNS or a forwarded port.
func (in *inspector) hideIfStray(c *events.Container, list []membership) (stray bool) {
	project, service := composeServiceOf(c, labels.Trust{Prior: in.c.initial.prior})
	if project == "" || service == "" {
		return false
	}
	// A Docker container always counts as started, because Docker registers a container with containerd only at its
	// start.
	w := workload.Container{ID: c.ID, Project: project, Service: service, Started: c.Task != nil || c.Docker != nil, WritableMounts: c.WritableMounts}
	for _, m := range list {
		w.Networks = append(w.Networks, m.network)
	}
	// Agent.NetworksChanged queues every container that has the unplaced flag. Set the flag before calling
	// PlaceService, so that the container is inspected again if the service moves to another node during the call.
	in.setUnplaced(true)
	verdict := in.agent.cfg.Networks.PlaceService(w)
	in.setUnplaced(verdict != workload.Placed)
	if verdict != workload.Stray {
		return false
	}
	for _, m := range list {
		m.config.Hostname, m.config.Names, m.config.Aliases = "", nil, nil
		m.config.Service, m.config.NamedPorts = "", ""
		m.config.Ready, m.config.ReadyPath = 0, ""
	}
	return true
}

func (in *inspector) setUnplaced(unplaced bool) {
	in.agent.mu.Lock()
	defer in.agent.mu.Unlock()
	in.c.shared.unplaced = unplaced
}

// composeServiceOf returns a container's compose project and service. The service is empty for a one-off container,
// which `compose run` creates.
func composeServiceOf(c *events.Container, t labels.Trust) (project, service string) {
	if c.Docker != nil {
		return c.Docker.Project, c.Docker.Service
	}
	return nerdctlstate.ComposeService(func(key string) string { return labels.OfUser(c, t, key) })
}
