package catalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/service/traefik"
)

// problems returns the reasons why the container list on a network's discovery socket is incomplete or may be stale.
func (k *Keeper) problems(n network, local *directory.Snapshot, socketErr error) (list []api.Check) {
	if socketErr != nil {
		list = append(list, problem("check that "+k.cfg.RunDir+" is writable; the agent retries by itself", "cannot open the socket: %v", socketErr))
	}
	if k.file.err != nil {
		list = append(list, problem("df -h "+k.cfg.DataDir, "cannot save the list of containers, so a proxy may lose routes when the agent restarts: %v", k.file.err))
	}
	if k.pinErr != nil {
		list = append(list, problem("use a kernel with CONFIG_NF_TABLES_BRIDGE",
			"cannot tie Docker's addresses to their containers, so this node's proxies get Stellar's addresses: %v", k.pinErr))
	}
	if local != nil {
		list = append(list, dockerProblems(local, k.state.Reports[n.Name][k.cfg.Node])...)
	}
	if local != nil && local.ContainerdErr != nil {
		list = append(list, problem("start containerd; stellar check says how", "the containers on this node may be out of date: %v", local.ContainerdErr))
	}
	for _, m := range n.Members {
		if sub := k.subscriptions[subscriptionKey{n.Name, m.ID}]; sub != nil {
			list = append(list, sub.problems(m)...)
		}
		if r := k.state.Reports[n.Name][m.ID]; r != nil {
			list = append(list, r.problems(m)...)
		}
	}
	return list
}

// dockerProblems says why this node's report may be wrong about Docker's containers. The argument `own` is that report,
// or nil. A stopped dockerd is not reported if it has no containers in the cluster.
func dockerProblems(local *directory.Snapshot, own *report) []api.Check {
	const text = "Docker's containers on this node may be out of date: %v"
	listsDocker := own != nil && slices.ContainsFunc(own.Containers, func(e entry) bool { return e.Docker })
	needsDocker := own == nil || listsDocker
	for _, lease := range local.Leases { // With live-restore, containers run without dockerd.
		needsDocker = needsDocker || lease.Owner.Namespace == dockerstate.Namespace
	}
	switch isStopped := errors.Is(local.DockerErr, dockerstate.ErrStopped); {
	case isStopped && needsDocker:
		return []api.Check{problem(hint.Start("docker").String(), text, local.DockerErr)}
	case !isStopped && local.DockerErr != nil:
		return []api.Check{problem(hint.Status("docker").String(), text, local.DockerErr)}
	case local.DockerMayStart && listsDocker:
		return []api.Check{problem(hint.Start("docker").String(), text, "dockerd has not started")}
	}
	return nil
}

// problem returns a warning with a suggested fix. It replaces the semicolons in the message, so that text quoted from a
// peer cannot imitate a fix where the whole reason is shown.
func problem(fix, format string, args ...any) api.Check {
	message := strings.ReplaceAll(fmt.Sprintf(format, args...), ";", ",")
	return api.Check{Name: cause.Discovery, State: api.Warn, Reason: message}.WithFix(fix)
}

// inNetwork begins the message of a check with the network's name.
func inNetwork(name string, c api.Check) api.Check {
	prefix := "network " + name + ": "
	c.Reason, c.Problem = prefix+c.Reason, prefix+cmp.Or(c.Problem, c.Reason)
	return c
}

func (s *subscription) problems(m member) []api.Check {
	hasReported, fix := s.report.Load() != nil, "on node "+m.Name+": stellar check"
	switch failure := s.failure.Load(); {
	case hasReported && failure == nil:
	case failure != nil:
		return []api.Check{problem(fix, "the containers of node %s may be missing or out of date: %v", m.Name, *failure)}
	case s.overdue():
		return []api.Check{problem(fix, "node %s has not reported its containers yet", m.Name)}
	}
	return nil
}

func (r *report) problems(m member) (list []api.Check) {
	if r.Omitted > 0 {
		names := strings.Join(r.OmittedNames, ", ")
		if more := r.Omitted - len(r.OmittedNames); more > 0 {
			names += fmt.Sprintf(" and %d more", more)
		}
		list = append(list, problem("shorten the labels, or remove containers from the network",
			"node %s leaves out %.1500s, because these containers exceed a limit: %d KiB for a container with its labels, and %d MiB and %d containers for a node",
			m.Name, names, maxContainerBytes>>10, maxReportBytes>>20, maxContainers))
	}
	if i := slices.IndexFunc(r.Containers, func(e entry) bool { return !m.owns(e) }); i >= 0 {
		list = append(list, problem("on node "+m.Name+": stellar ipam check",
			"container %.128s is left out: its address is outside %s, the subnet of node %s", r.Containers[i].Name, m.Subnet, m.Name))
	}
	return list
}

// Checks returns the warnings for `stellar status` and `stellar check`. A check with the state api.OK is only a note.
func (k *Keeper) Checks() (checks []api.Check) {
	networks := k.published.Load().networks
	for _, name := range slices.Sorted(maps.Keys(networks)) {
		n := networks[name]
		readers := k.inspectReaders(n)
		for _, c := range slices.Concat(n.checks(), k.outsideChecks(n, readers), traefikChecks(n.dependencyFindings(readers)), k.unroutedChecks(n)) {
			checks = append(checks, inNetwork(name, c))
		}
	}
	return checks
}

func (n networkOutcome) checks() []api.Check {
	return append(traefikChecks(n.findings), n.problems...)
}

// Describe returns the path, the containers and the problems of a network's discovery socket. If the socket is new,
// Describe waits a few seconds for the first container list.
func (k *Keeper) Describe(ctx context.Context, network string) *api.DiscoverySocket {
	ctx, cancel := context.WithTimeout(ctx, firstReportTimeout+time.Second)
	defer cancel()
	now := k.published.Load()
	for !now.networks[network].isListed && chans.Wait(ctx, now.replaced) {
		now = k.published.Load()
	}
	n := now.networks[network]
	out := &api.DiscoverySocket{Path: socketPath(k.cfg.RunDir, network), Routes: traefik.EnabledRoutes(n.labelled(), settingsOf(n.readers))}
	for _, c := range n.checks() {
		if c.State != api.OK {
			out.Problems = append(out.Problems, c.Reason)
		}
	}
	for _, c := range traefikChecks(k.expectedDependencyFindings(n)) {
		if c.State == api.OK {
			out.Notes = append(out.Notes, c.Reason)
		} else {
			out.Problems = append(out.Problems, c.Reason)
		}
	}
	if !n.isListed {
		out.Problems = append(out.Problems, problem("stellar check", "the socket does not answer yet").Reason)
	}
	for _, c := range n.containers {
		out.Containers = append(out.Containers, api.DiscoveredContainer{Node: c.Labels[nodeLabel], Name: c.Name, State: c.State})
	}
	for _, m := range n.network.Members {
		for _, c := range cmp.Or(n.reports[m.ID], &report{}).LeftOut {
			out.LeftOut = append(out.LeftOut, api.DiscoveredContainer{Node: m.Name, Name: c.Name, State: c.State})
		}
	}
	byNodeAndName := func(a, b api.DiscoveredContainer) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Name, b.Name))
	}
	slices.SortFunc(out.Containers, byNodeAndName)
	slices.SortFunc(out.LeftOut, byNodeAndName)
	return out
}
