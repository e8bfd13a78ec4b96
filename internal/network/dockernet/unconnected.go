package dockernet

import (
	"context"
	"maps"
	"slices"
	"strings"
)

// A machine can inherit a subnet in a project's network without learning which Docker network used it, for example from
// a backup of release 2efd1585. The agent does not guess a connection, but reports the Docker network that seems to lack one.

// unusedNetworks returns the projects' networks in which this node has had a subnet since the agent's start, although
// neither a container nor a Docker network uses that subnet. Later subnets are left out, because a running command is
// about to use them.
func (k *Keeper) unusedNetworks(cluster Cluster) (names []string) {
	if k.atStart == nil {
		k.atStart = cluster.Networks
	}
	used := slices.Concat(slices.Collect(maps.Values(cluster.Connected)), slices.Collect(maps.Values(cluster.Bridges)))
	for _, r := range k.store.records() {
		used = append(used, r.Network)
	}
	for name, n := range cluster.Networks {
		heldSinceStart := n.Project != "" && n.Subnet.IsValid() && n.Subnet == k.atStart[name].Subnet
		hasLease := slices.ContainsFunc(cluster.Leases, func(l Lease) bool { return n.Subnet.Contains(l.Addr) })
		if heldSinceStart && !hasLease && !slices.Contains(used, name) {
			names = append(names, name)
		}
	}
	return names
}

// unconnectedProblems returns a problem for each plain Docker network whose name corresponds to one of unusedNetworks,
// unless the user has disconnected that network. It returns none while dockerd is unavailable.
func (k *Keeper) unconnectedProblems(ctx context.Context, cluster Cluster) problems {
	unused := k.unusedNetworks(cluster)
	if len(unused) == 0 || k.daemon.DaemonPID() == "" {
		return nil
	}
	h, err := k.daemon.observe(ctx)
	if err != nil {
		return nil
	}
	found := problems{}
	for name, n := range h.networks {
		network := strings.ReplaceAll(name, "_", "-") // This misses the rare names whose translation has a hash.
		isRefused := n.isolation().UnknownOption != "" || n.isolation().mismatchWith(cluster.Networks[network]).found()
		canConnect := !n.isManaged() && !isRefused
		if slices.Contains(unused, network) && canConnect && !k.connections.mayBeDisconnected(name) {
			found[name] = unconnectedProblem(name, network)
		}
	}
	return found
}
