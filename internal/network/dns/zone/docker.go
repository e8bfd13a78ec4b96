package zone

import (
	"net/netip"
	"slices"
)

// This file decides whether Docker's resolver or the zone answers a container in a Docker network. Docker knows only its own
// machine and no compose projects.

// HidesFromDocker reports whether a query for a name such as "db" must bypass Docker's resolver, which could answer with
// another project's container. That is so if the client's compose project has the name, and has it on another machine or
// beside a namesake in a Docker network. Docker answers the project's other names, even while the agent is down.
//
// If network is not empty, the query is about that network alone. The callback isDockerNetwork reports whether a Stellar
// network has a corresponding Docker network.
func (z *Zone) HidesFromDocker(client netip.Addr, short, network string, isDockerNetwork func(string) bool) bool {
	z.mu.RLock()
	defer z.mu.RUnlock()
	v := z.viewOf(client)
	if v.sender.project == "" {
		return false
	}
	if network != "" {
		v.networks, v.namesNetwork = []string{network}, true
	}
	m := z.meaningOf(z.search(short, v), &v, new(claimBuffer))
	isNamesake := func(h Host) bool { return h.Node == v.sender.node && h.Project != v.sender.project }
	hasNamesake := func(network string) bool {
		return isDockerNetwork(network) && z.hasHost(HostName(short, network), isNamesake)
	}
	return m.isInProject() && (z.isElsewhere(m, &v) || slices.ContainsFunc(v.networks, hasNamesake))
}

// isElsewhere reports whether the client's project has a name on another machine. The caller has locked z.
func (z *Zone) isElsewhere(m Meaning, v *view) bool {
	if !m.isInProject() {
		return false
	}
	isRemote := func(c Claim) bool { return c.Node != v.sender.node && (c.Runs() || m.Reason == ReasonStopped) }
	isPlacedRemotely := z.isPlaced(m.Name, v.sender) && z.placed[v.sender.project][m.Name]
	return isPlacedRemotely || slices.ContainsFunc(m.Claims, isRemote)
}

// LeavesToDocker reports whether Docker must answer a client's query for an unqualified name, because that name leads to
// other running containers in a network outside the cluster. Docker answers from the first of the client's networks that
// has the name, and Stellar does not know that order. The client's own service on another machine still wins.
//
// The callback inCluster reports whether one of the client's Docker networks is a managed or connected network.
func (z *Zone) LeavesToDocker(client netip.Addr, short string, inCluster func(dockerNetwork string) bool) bool {
	z.mu.RLock()
	defer z.mu.RUnlock()
	v := z.viewOf(client)
	var inside, outside []*Claim
	for _, held := range z.containers.names[short] {
		switch isShared := v.sharesDockerNetwork(held); {
		case held.claim.presence == stopped:
		case slices.Contains(v.networks, held.network), isShared && inCluster(held.dockerNetwork):
			inside = append(inside, held.claim)
		case isShared:
			outside = append(outside, held.claim)
		}
	}
	if len(outside) == 0 {
		return false
	}
	m := z.meaningOf(z.search(short, v), &v, new(claimBuffer))
	isOnlyOutside := func(c *Claim) bool { return !slices.Contains(inside, c) }
	isOnlyInside := func(c *Claim) bool {
		isAnswered := !m.isInProject() || c.Owner.Project == v.sender.project
		return isAnswered && !slices.Contains(outside, c)
	}
	orderMatters := slices.ContainsFunc(outside, isOnlyOutside) || slices.ContainsFunc(inside, isOnlyInside)
	return orderMatters && !z.isElsewhere(m, &v)
}

// DockerResolves reports whether the lease belongs to a local container in a connected network, and Docker's DNS server
// resolves the name to that container. The callback isShared reports whether the client is in a Docker network.
func (z *Zone) DockerResolves(short string, lease netip.Addr, isShared func(dockerNetwork string) bool) bool {
	z.mu.RLock()
	defer z.mu.RUnlock()
	h := z.hosts.get(lease)
	c := z.containers.dockerContainer(&h)
	if c == nil || h.Node != z.containers.Node {
		return false
	}
	return slices.ContainsFunc(c.Networks, func(n LocalNames) bool {
		return n.Network == h.Network && isShared(n.DockerNetwork) && slices.Contains(n.DockerNames, short)
	})
}
