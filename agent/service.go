package agent

import (
	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/engine/nerdctl/nerdctlstate"
)

// servicePlacer is an optional interface that a Networks implementation may provide to detect stray copies of compose
// services. If it is not implemented, the agent publishes the DNS names of every compose container.
type servicePlacer interface {
	// PlaceService decides whether a container belongs on this node. After Agent.NetworksChanged, the agent calls
	// PlaceService again for each container whose last verdict was not workload.Placed.
	PlaceService(workload.Container) workload.Verdict
}

// placeService reports whether the container is a stray copy: a container with its own data whose compose service
// belongs to another node. For a stray copy it clears the names in each membership of list, so that no DNS answer and
// no forwarded port on any node leads to the copy.
func (in *inspector) placeService(c *events.Container, list []membership) (stray bool) {
	placer, ok := in.agent.cfg.Networks.(servicePlacer)
	project, service := composeServiceOf(c, labels.Trust{Prior: in.c.initial.prior})
	if !ok || project == "" || service == "" {
		return false
	}
	// A Docker container always counts as started, because Docker registers a container with containerd only at its
	// start.
	w := workload.Container{ID: c.ID, Project: project, Service: service, Started: c.Task != nil || c.Docker != nil, WritableMounts: c.WritableMounts}
	for _, m := range list {
		w.Networks = append(w.Networks, m.network)
	}
	// Set the flag before the call, so that a placement change during the call queues the container again.
	in.setUnplaced(true)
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
