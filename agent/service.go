package agent

import (
	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/engine/nerdctl/nerdctlstate"
)

// servicePlacer detects compose containers that run on the wrong node. It is an optional interface of Config.Networks.
// Without this interface, the agent publishes the DNS names of every compose container.
type servicePlacer interface {
	// PlaceService decides whether a container belongs on this node. Any verdict except workload.Placed is provisional:
	// the agent asks again after the next call of Agent.NetworksChanged.
	PlaceService(workload.Container) workload.Verdict
}

// placeService reports whether the container is a stray copy of another node's compose service. An example is a second
// database with its own empty volume.
//
// Clients must not reach a stray copy through DNS or a forwarded port. placeService therefore clears the copy's DNS
// names in every element of list.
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
	// The service may move to another node while PlaceService runs. Mark the container first, so that such a move
	// triggers another inspection through Agent.NetworksChanged.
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
