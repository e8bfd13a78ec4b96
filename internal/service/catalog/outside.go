package catalog

import (
	"cmp"
	"fmt"
	"slices"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/internal/service/proxies"
)

// networkAccess holds the replicated facts that say how a container gets to a network.
type networkAccess struct {
	// from lists the networks whose containers may reach the network: the network itself, and those with a grant.
	from      []string
	isManaged bool // The network exists in the Docker of every node.
}

// outsideChecks warns of each Traefik that reads a network's socket, but whose container cannot reach that network.
// A socket proxy need not be in the network, and a Traefik in the host's network namespace reaches every network.
func (k *Keeper) outsideChecks(n networkOutcome, readers []proxies.Proxy) (checks []api.Check) {
	local, sources := k.local.Load(), k.sources.Load()
	if len(readers) == 0 || len(n.containers) == 0 || local == nil || sources == nil {
		return nil
	}
	access := networkAccess{from: []string{n.network.Name}}
	var knowsGrants bool
	sources.Cluster.Read(func(v replica.View) {
		access.isManaged, knowsGrants = v.InDocker(n.network.Name), v.CaughtUp
		for grant := range v.Grants() {
			if grant.To == n.network.Name {
				access.from = append(access.from, grant.From)
			}
		}
	})
	if !knowsGrants {
		return nil
	}
	for _, p := range readers {
		if p.Program != proxies.Traefik || p.NetNS == proxies.HostNetNS() {
			continue
		}
		if c, isOutside := containerOutside(procfs.CgroupPaths(p.PID), local, access); isOutside {
			checks = append(checks, problem(n.joinFix(c, k.cfg.Name, local, access),
				"the Traefik of this node reads the discovery socket, but its container %.128s is not in that network, so it cannot reach the apps there", c.Name))
		}
	}
	return checks
}

// containerOutside finds the container that owns the network namespace of a process with the given cgroups. It reports
// whether that container is known to have no access.
func containerOutside(cgroups []string, local *directory.Snapshot, access networkAccess) (_ directory.Container, isOutside bool) {
	all := local.All()
	i := slices.IndexFunc(all, func(c directory.Container) bool { return procfs.IsCgroupOf(cgroups, c.ID) })
	if i < 0 {
		return directory.Container{}, false
	}
	c, found := mainOf(all[i], local)
	if !found {
		return directory.Container{}, false
	}
	// A container of ctr without any network may have joined another network namespace by its path.
	hasKnownNetworks := c.IsDocker() || c.PlainEngine || len(c.Networks) > 0
	hasAccess := slices.ContainsFunc(c.Networks, func(name string) bool { return slices.Contains(access.from, name) })
	return c, hasKnownNetworks && !hasAccess
}

// joinFix returns the next step that brings a local container into the network.
func (in listInput) joinFix(c directory.Container, node string, local *directory.Snapshot, access networkAccess) string {
	network, steps := in.network.Name, stepsFor(c, local)
	if !c.IsDocker() {
		return steps.fix(c.Name, node, network)
	}
	ownName, isInOwnDocker := local.DockerNetworks()[network]
	if isInOwnDocker || access.isManaged {
		steps.DockerNetwork = cmp.Or(ownName, network)
	} else if otherName := in.reportedDockerName(); otherName != "" {
		return fmt.Sprintf("on node %s: stellar docker connect %s", node, shellescape.Quote(otherName))
	}
	return steps.fix(c.Name, node, network)
}

// reportedDockerName returns the name that the network has in the Docker of one of its nodes, or "".
func (in listInput) reportedDockerName() string {
	for _, e := range in.entries() {
		if e.DockerNetwork != "" {
			return fmt.Sprintf("%.128s", e.DockerNetwork)
		}
	}
	return ""
}
