package dockernet

import (
	"context"
	"maps"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
)

// List implements server.DockerConnector. It does not wait for a running conversion.
func (k *Keeper) List(ctx context.Context, hostNetworkID string) (list []api.DockerNetwork, err error) {
	h, err := k.observeFor(ctx, hostNetworkID)
	if err != nil {
		return nil, err
	}
	cluster, clusterErr := k.cfg.Networks()
	all := k.connections.all()
	names := slices.AppendSeq(slices.Collect(maps.Keys(all)), maps.Keys(h.networks))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		n := h.describe(name)
		n.Problem = (*k.problems.Load())[name].message
		if c, connected := all[name]; connected {
			c.Seen = h.networks[name].isolation()
			n.State, n.Network, n.Problem = api.DockerConnected, c.Network, c.problem(name, cluster).message
			if clusterErr != nil {
				n.Problem = "Docker's connected network " + name + " gets no addresses, because " + clusterErr.Error()
			}
		}
		list = append(list, n)
	}
	return list, nil
}

// isKnown reports whether h was read from dockerd.
func (h host) isKnown() bool { return h.networks != nil }

// describe returns a network's state and containers as Docker reports them. The state is never DockerConnected,
// because only the agent records connections.
func (h host) describe(name string) api.DockerNetwork {
	current := h.networks[name]
	n := api.DockerNetwork{Name: name, State: api.DockerPlain, Missing: h.isKnown() && !current.exists()}
	if current.isManaged() {
		n.State, n.Network = api.DockerManaged, current.Labels[managedLabel]
	}
	for _, c := range h.members(current) {
		if c.running {
			n.Containers = append(n.Containers, c.name)
		} else {
			n.Stopped = append(n.Stopped, c.name)
		}
		for _, other := range h.containers {
			if workload.NetworkMode(other.networkMode).Joins(c.id, c.name) {
				n.Sidecars = append(n.Sidecars, other.name)
			}
		}
	}
	return n
}
