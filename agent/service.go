package agent

import (
	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/engine/nerdctl/nerdctlstate"
)

// servicePlacer is an optional interface of Config.Networks. It detects containers that run on this node although their
// compose service is assigned to another node. Without this interface, the agent publishes the DNS names of every
// compose container.
type servicePlacer interface {
	// PlaceService decides whether a container belongs on this node. After Agent.NetworksChanged, the agent calls
	// PlaceService again for each container whose last verdict was not workload.Placed.
	PlaceService(workload.Container) workload.Verdict
}

// placeService reports whether the container is a stray copy. A stray copy keeps its own data, although its compose
// service is assigned to another node. The list parameter holds the container's settings for each of its networks. For
// a stray copy, placeService clears the DNS names in these settings, so that no DNS answer and no forwarded port on any
// node leads to the copy.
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
	// Agent.NetworksChanged queues every container that is marked as unplaced for another inspection. Set the mark
	// before calling PlaceService, because the service may be assigned to a different node during the call.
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

// composeServiceOf returns a container's compose project and service. The service is empty for a one-off container,
// which `compose run` creates.
func composeServiceOf(c *events.Container, t labels.Trust) (project, service string) {
	if c.Docker != nil {
		return c.Docker.Project, c.Docker.Service
	}
	return nerdctlstate.ComposeService(func(key string) string { return labels.OfUser(c, t, key) })
}
