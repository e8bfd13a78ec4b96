package dockernet

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// round runs one pass of background maintenance on Docker's networks. It never restarts a container, and it returns
// false if a retry is needed. A pass has three main jobs:
//   - Create missing networks, for example after `docker network prune`.
//   - Clean up unused networks that no longer belong to Stellar.
//   - Check that each connected network still matches its Stellar network.
func (k *Keeper) round(ctx context.Context) (done bool) {
	cluster, err := k.cluster()
	if err != nil {
		return true // No retry is needed: once the node has started, it triggers a round by calling Changed.
	}
	found := problems{}
	defer func() {
		// The connections are reviewed even if dockerd is down, because their Stellar networks may have changed.
		maps.Copy(found, k.reviewConnections(cluster))
		maps.Copy(found, k.unconnectedProblems(ctx, cluster))
		for _, r := range k.store.records() {
			found.addFailedStarts(r)
		}
		k.problems.Store(&found)
		done = done && len(found) == 0
	}()
	wanted := k.store.records().wanted(cluster)
	if len(wanted)+len(cluster.Bridges)+len(k.store.records())+len(cluster.Connected) == 0 {
		return true
	}
	if k.daemon.DaemonPID() == "" {
		found = k.problemsWithoutDaemon(wanted, cluster, "dockerd does not run", hint.Start("docker").String())
		return false
	}
	h, err := k.daemon.observe(ctx)
	if err == nil && len(wanted) > 0 {
		err = k.daemon.readInfo(ctx, &h)
	}
	if err != nil {
		found = k.problemsWithoutDaemon(wanted, cluster, fmt.Sprintf("dockerd does not answer (%v)", err), restartHint())
		return false // dockerd is starting or stopping.
	}
	seenErr := k.saveSeen(cluster, h)
	found = k.maintainAutomatic(ctx, cluster, h)
	for _, q := range dueRequests(wanted, cluster, h) {
		if k.stalled.Load().includes(q.spec.Name) {
			continue
		}
		remaining, err := k.maintain(ctx, q, cluster)
		if err != nil {
			remaining = problemf("the agent cannot update Docker's network %s: %v", q.spec.Name, err)
		}
		if remaining.message != "" {
			found[q.spec.Name] = remaining
		}
	}
	k.networkProblems = maps.Clone(found)
	k.removeUnusedPlaceholders(ctx, h)
	err = k.store.update(func(all records) { all.prune(cluster, h, k.stalled.Load()) })
	return seenErr == nil && err == nil
}

// problemsWithoutDaemon returns the problems to report while dockerd is unavailable. There are two kinds:
//   - An earlier problem is repeated if its network is still wanted or still has a bridge.
//   - A wanted network without a bridge is reported as missing, provided that Docker is installed.
func (k *Keeper) problemsWithoutDaemon(wanted map[string]api.DockerNetworkSpec, c Cluster, reason, fix string) problems {
	found := problems{}
	_, err := os.Stat(k.daemon.Socket())
	isInstalled := err == nil
	for name := range wanted {
		if isInstalled && c.Bridges[dockerstate.BridgeName(name)] == "" {
			found[name] = uncreatedProblem(name, reason, fix)
		}
	}
	for name, earlier := range k.networkProblems {
		_, isWanted := wanted[name]
		_, hasBridge := c.Bridges[dockerstate.BridgeName(name)]
		if isWanted || hasBridge {
			found[name] = earlier
		}
	}
	return found
}

func (m *member) failureText() string {
	return "after a network got new addresses, " + m.Failure
}

// dueRequests returns a request for each Docker network that differs from the wanted state. Release requests come
// first, because they free subnets.
func dueRequests(wanted map[string]api.DockerNetworkSpec, c Cluster, h host) (due []request) {
	for name, n := range h.networks {
		_, isWanted := wanted[name]
		// A network can be in use and yet be missing from the wanted map. That map is built from saved state, which can
		// be lost, for example when a backup is restored. So also keep any network whose bridge uses this node's
		// Stellar addresses.
		inCluster := c.Bridges[dockerstate.BridgeName(name)] != ""
		if n.isManaged() && !isWanted && !inCluster {
			due = append(due, request{action: api.DockerRelease, spec: api.DockerNetworkSpec{Name: name, Network: n.Labels[managedLabel]}})
		}
	}
	for name, spec := range wanted {
		isCurrent := h.networks[name].satisfies(defaultNetwork(name).withSpec(spec).managedFor(c.Networks[spec.Network]))
		if !isCurrent || daemonObstacle(h) != "" {
			due = append(due, request{action: api.DockerManage, spec: spec})
		}
	}
	return due
}

// maintain carries out one request of a maintenance round, and describes the problem that remains, if any.
func (k *Keeper) maintain(ctx context.Context, q request, cluster Cluster) (problem, error) {
	h, err := k.daemon.observe(ctx)
	if err == nil {
		err = k.daemon.readInfo(ctx, &h)
	}
	if err != nil {
		return problem{}, err
	}
	name, current := q.spec.Name, h.networks[q.spec.Name]
	isPlainOrInUse := !current.isManaged() || len(h.members(current)) > 0
	needsCommand := current.exists() && isPlainOrInUse
	canConnect := !current.isManaged() && !current.isolation().mismatchWith(cluster.Networks[q.spec.Network]).found()
	cannotBeManaged := q.action == api.DockerManage && daemonObstacle(h) != ""
	switch {
	case needsCommand && q.action == api.DockerRelease:
		return problemf("Docker's network %s no longer belongs to the Stellar network %s, and its containers reach no other machine", name, q.spec.Network).
			withFix("type `stellar compose up -d` in their project"), nil
	case needsCommand && canConnect:
		return unconnectedProblem(name, q.spec.Network), nil
	case needsCommand && cannotBeManaged && current.isManaged():
		return problemf("other machines do not reach Docker's managed network %s, because %s", name, daemonObstacle(h)).
			withFix("type `stellar compose up -d` in a project that uses it"), nil
	case needsCommand:
		return problemf("Docker's network %s does not reach other machines: it has other settings than the Stellar network %s needs", name, q.spec.Network).
			withFix("type `stellar compose up -d` in a project that uses it"), nil
	case cannotBeManaged && cluster.Networks[q.spec.Network].Everywhere:
		return problem{}, k.connectAutomatically(ctx, q.spec, cluster, h)
	}
	decisions, err := k.decideAll(ctx, []request{q}, cluster, &h)
	if err != nil {
		return problem{}, err
	}
	d, obstacle := decisions[0], ""
	if q.action == api.DockerManage {
		obstacle = d.record.Obstacle
	}
	if obstacle == "" && d.replacement != nil {
		if err := k.stalled.Load().refuse(name, d.replacement); err != nil {
			return problem{}, err
		}
		d.replacement.Automatic = true
		if _, h, err = k.apply(ctx, []decision{{replacement: d.replacement}}, h, func(api.DockerProgress) {}); err != nil {
			return problem{}, err
		}
		if d.replacement.Abandoned || h.networks[name].isManaged() != (q.action == api.DockerManage) {
			obstacle = cmp.Or(d.replacement.Failure, "another program has changed it")
		}
	}
	if obstacle != "" {
		return problemf("Docker's network %s does not reach other machines: %s", name, obstacle), nil
	}
	return problem{}, nil
}

func (k *Keeper) removeUnusedPlaceholders(ctx context.Context, h host) {
	for _, n := range h.networks {
		if !n.isPlaceholder() || h.needsPlaceholder(n) {
			continue
		}
		if err := k.daemon.perform(ctx, step{action: remove, network: n}); err != nil {
			k.cfg.Logger.Debug("cannot remove an unused placeholder network", "network", n.Name, "err", err)
		}
	}
}
