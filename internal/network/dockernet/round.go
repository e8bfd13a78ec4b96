package dockernet

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine/docker/dockerstate"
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
	problems := map[string]string{}
	defer func() {
		// The connections are reviewed even if dockerd is down, because their Stellar networks may have changed.
		maps.Copy(problems, k.reviewConnections(cluster))
		maps.Copy(problems, k.unconnectedProblems(ctx, cluster))
		for _, r := range k.store.records() {
			maps.Copy(problems, r.FailedStarts)
		}
		k.problems.Store(&problems)
		done = done && len(problems) == 0
	}()
	wanted := k.store.records().wanted(cluster)
	if len(wanted)+len(cluster.Bridges)+len(k.store.records())+len(cluster.Connected) == 0 {
		return true
	}
	if k.daemon.DaemonPID() == "" {
		problems = k.problemsWithoutDaemon(wanted, cluster, "dockerd does not run; type `systemctl start docker`")
		return false
	}
	h, err := k.daemon.observe(ctx)
	if err == nil && len(wanted) > 0 {
		err = k.daemon.readInfo(ctx, &h)
	}
	if err != nil {
		problems = k.problemsWithoutDaemon(wanted, cluster, fmt.Sprintf("dockerd does not answer (%v); %s", err, restartHint))
		return false // dockerd is starting or stopping.
	}
	seenErr := k.saveSeen(cluster, h)
	problems = k.maintainAutomatic(ctx, cluster, h)
	for _, q := range dueRequests(wanted, cluster, h) {
		if k.stalled.Load().includes(q.spec.Name) {
			continue
		}
		problem, err := k.maintain(ctx, q, cluster)
		if err != nil {
			problem = fmt.Sprintf("the agent cannot update Docker's network %s: %v", q.spec.Name, err)
		}
		if problem != "" {
			problems[q.spec.Name] = problem
		}
	}
	k.networkProblems = maps.Clone(problems)
	k.removeUnusedPlaceholders(ctx, h)
	err = k.store.update(func(all records) { all.prune(cluster, h, k.stalled.Load()) })
	return seenErr == nil && err == nil
}

// problemsWithoutDaemon returns the problems to report while dockerd is unavailable. There are two kinds:
//   - An earlier problem is repeated if its network is still wanted or still has a bridge.
//   - A wanted network without a bridge is reported as missing, provided that Docker is installed.
func (k *Keeper) problemsWithoutDaemon(wanted map[string]api.DockerNetworkSpec, c Cluster, reason string) map[string]string {
	problems := map[string]string{}
	_, err := os.Stat(k.daemon.Socket())
	isInstalled := err == nil
	for name := range wanted {
		if isInstalled && c.Bridges[dockerstate.BridgeName(name)] == "" {
			problems[name] = cannotCreate(name) + reason
		}
	}
	for name, problem := range k.networkProblems {
		_, isWanted := wanted[name]
		_, hasBridge := c.Bridges[dockerstate.BridgeName(name)]
		if isWanted || hasBridge {
			problems[name] = problem
		}
	}
	return problems
}

func (m *member) failureText() string {
	return fmt.Sprintf("after the conversion of a network, %s; fix the cause, and type `docker start %s`", m.Failure, m.Name)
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
func (k *Keeper) maintain(ctx context.Context, q request, cluster Cluster) (problem string, err error) {
	h, err := k.daemon.observe(ctx)
	if err == nil {
		err = k.daemon.readInfo(ctx, &h)
	}
	if err != nil {
		return "", err
	}
	name, current := q.spec.Name, h.networks[q.spec.Name]
	isPlainOrInUse := !current.isManaged() || len(h.members(current)) > 0
	needsCommand := current.exists() && isPlainOrInUse
	canConnect := !current.isManaged() && !current.isolation().mismatchWith(cluster.Networks[q.spec.Network]).found()
	cannotBeManaged := q.action == api.DockerManage && daemonObstacle(h) != ""
	switch {
	case needsCommand && q.action == api.DockerRelease:
		return fmt.Sprintf("Docker's network %s no longer belongs to the Stellar network %s, and its containers reach no other machine: "+
			"type `stellar compose up -d` in their project", name, q.spec.Network), nil
	case needsCommand && canConnect:
		return unconnectedProblem(name, q.spec.Network), nil
	case needsCommand && cannotBeManaged && current.isManaged():
		return fmt.Sprintf("other machines do not reach Docker's managed network %s, because %s; "+
			"type `stellar compose up -d` in a project that uses it", name, daemonObstacle(h)), nil
	case needsCommand:
		return fmt.Sprintf("Docker's network %s does not reach other machines: it has other settings than the Stellar network %s needs; "+
			"type `stellar compose up -d` in a project that uses it", name, q.spec.Network), nil
	case cannotBeManaged && cluster.Networks[q.spec.Network].Everywhere:
		return "", k.connectAutomatically(ctx, q.spec, cluster, h)
	}
	decisions, err := k.decideAll(ctx, []request{q}, cluster, &h)
	if err != nil {
		return "", err
	}
	d, obstacle := decisions[0], ""
	if q.action == api.DockerManage {
		obstacle = d.record.Obstacle
	}
	if obstacle == "" && d.replacement != nil {
		if err := k.stalled.Load().refuse(name, d.replacement); err != nil {
			return "", err
		}
		d.replacement.Automatic = true
		if _, h, err = k.apply(ctx, []decision{{replacement: d.replacement}}, h, func(string) {}); err != nil {
			return "", err
		}
		if d.replacement.Abandoned || h.networks[name].isManaged() != (q.action == api.DockerManage) {
			obstacle = cmp.Or(d.replacement.Failure, "another program has changed it")
		}
	}
	if obstacle != "" {
		return fmt.Sprintf("Docker's network %s does not reach other machines: %s", name, obstacle), nil
	}
	return "", nil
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
