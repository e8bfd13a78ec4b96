package agent

import (
	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/engine/nerdctl/nerdctlstate"
)

// servicePlacer is an optional part of Networks. Without it, every container of a compose service gets its names.
type servicePlacer interface {
	// PlaceService decides whether a container belongs on this node. Agent.NetworksChanged has the agent ask again
	// for each container that was not workload.Placed.
	PlaceService(workload.Container) workload.Verdict
}

// placeService reports whether the container is a stray copy of a compose service. It removes the names of a stray
// copy from its memberships, so that they reach neither DNS nor the forwarded ports on any node.
func (in *inspector) placeService(c *events.Container, list []membership) (stray bool) {
	placer, ok := in.agent.cfg.Networks.(servicePlacer)
	project, service := composeServiceOf(c, labels.Trust{Prior: in.c.initial.prior})
	if !ok || project == "" || service == "" {
		return false
	}
	// Docker creates its record in containerd only when it starts the container.
	w := workload.Container{ID: c.ID, Project: project, Service: service, Started: c.Task != nil || c.Docker != nil, WritableMounts: c.WritableMounts}
	for _, m := range list {
		w.Networks = append(w.Networks, m.network)
	}
	in.setUnplaced(true) // A change of the placements during the call must queue the container again.
	verdict := placer.PlaceService(w)
	in.setUnplaced(verdict != workload.Placed)
	if verdict != workload.Stray {
		return false
	}
	for _, m := range list {
		m.config.Hostname, m.config.Names, m.config.Aliases = "", nil, nil
		m.config.Service, m.config.Ready = "", 0
	}
	return true
}

func (in *inspector) setUnplaced(unplaced bool) {
	in.agent.mu.Lock()
	defer in.agent.mu.Unlock()
	in.c.shared.unplaced = unplaced
}

// composeServiceOf returns a container's compose project and service. A one-off container has no service.
func composeServiceOf(c *events.Container, t labels.Trust) (project, service string) {
	if c.Docker != nil {
		return c.Docker.Project, c.Docker.Service
	}
	return nerdctlstate.ComposeService(func(key string) string { return labels.OfUser(c, t, key) })
}
