package zone

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// Two Docker hosts that were set up apart often use the same names. Connecting their networks must not change what such
// a name means. So in a connected network, a container of this node reserves its names: they lead to that container and
// its replicas, and never to a namesake on another machine, even while the container is stopped.

// reservation describes a name that local containers have, as one client sees it. Its methods require that the caller
// has locked the zone.
type reservation struct {
	zone   *Zone
	short  string
	client Host
	owners []*LocalContainer // never empty
	// inProject is true if the client's compose project has the name. The name then leads to no other project.
	inProject bool
}

// reserve returns the reservation of a name by the given owners, or nil if there are none. networks are the Stellar
// networks in which the client looks for the name.
func (z *Zone) reserve(short string, client *Host, owners []*LocalContainer, networks ...string) *reservation {
	if len(owners) == 0 {
		return nil
	}
	r := &reservation{zone: z, short: short, client: *client, owners: owners}
	if client.Project != "" {
		ownsInProject := slices.ContainsFunc(owners, func(c *LocalContainer) bool { return c.Project == client.Project })
		r.inProject = ownsInProject || slices.ContainsFunc(networks, r.projectHasNameIn)
	}
	return r
}

// reservationIn returns the reservation of a name in one network, as for the query db.NETWORK. It returns nil if the
// name is not reserved there.
func (z *Zone) reservationIn(short, network string, client *Host) *reservation {
	if !z.containers.connects(network) {
		return nil
	}
	owners := z.containers.named(short, func(n LocalNames) bool { return n.Network == network })
	return z.reserve(short, client, owners, network)
}

// reservationFor returns the reservation of an unqualified name, or nil. It covers all networks of the client, even
// the Docker networks that are not in the cluster.
func (z *Zone) reservationFor(short string, v *view) *reservation {
	if !slices.ContainsFunc(v.networks, z.containers.connects) || z.isLaptop(v.client) {
		return nil
	}
	docker := z.containers.dockerContainer(&v.host)
	isShared := func(n LocalNames) bool {
		return slices.Contains(v.networks, n.Network) || docker != nil && docker.isIn(n.DockerNetwork)
	}
	owners := z.containers.named(short, isShared)
	if docker != nil {
		owners = append(owners, z.containers.named(docker.Links[short], isShared)...)
	}
	return z.reserve(short, &v.host, owners, v.networks...)
}

// reservationOf returns the reservation that limits the client's answer for a fully qualified name, or nil.
func (z *Zone) reservationOf(full string, client netip.Addr) *reservation {
	short, network := splitHostName(full)
	if !z.containers.connects(network) || z.isLaptop(client) {
		return nil
	}
	v := z.viewOf(client)
	if r := z.reservationIn(short, network, &v.host); r != nil {
		return r
	}
	// The owner may be in another network of the client, and have a replica in this network.
	if r := z.reservationFor(short, &v); r != nil && z.hasHost(full, r.admits) {
		return r
	}
	return nil
}

// admits reports whether the reserved name may lead to h.
func (r *reservation) admits(h Host) bool {
	local := &r.zone.containers
	if r.inProject && h.Project != r.client.Project {
		return false
	}
	if h.Node == local.Node || r.inProject && r.isProjectOn(h.Node) {
		return true
	}
	return slices.ContainsFunc(r.owners, func(c *LocalContainer) bool { return r.zone.splits.SharesNames(local.identity(c), h.Identity()) })
}

// Identity returns what the replicated state tells about the host's container.
func (h Host) Identity() project.Identity {
	var service string
	if len(h.Services) > 0 {
		service = h.Services[0]
	}
	return project.ReplicatedIdentity(h.Node, h.Project, service)
}

// isProjectOn reports whether a project on the given node that is named like the client's project is that project.
func (r *reservation) isProjectOn(node ipam.NodeID) bool {
	own := project.Identity{Node: r.zone.containers.Node, Project: r.client.Project}
	return r.zone.splits.InOneProject(own, project.Identity{Node: node, Project: own.Project})
}

// isSplit reports whether the client's project is split across machines, and is not just named like such a project.
func (r *reservation) isSplit() bool {
	return r.zone.splits.Includes(r.client.Project, r.zone.containers.Node)
}

// projectHasNameIn reports whether the client's project has the name in a network, even for a stopped service. In a
// connected network, an unrelated project of the same name does not count.
func (r *reservation) projectHasNameIn(network string) bool {
	z, full := r.zone, HostName(r.short, network)
	counts := func(node ipam.NodeID) bool { return !z.containers.connects(network) || r.isProjectOn(node) }
	if z.hasHost(full, func(h Host) bool { return h.Project == r.client.Project && counts(h.Node) }) {
		return true
	}
	if lastNode, seen := z.lastNodeOf(r.client.Project, full); seen && counts(lastNode) {
		return true
	}
	isPlaced := r.isSplit() && z.placed.has(r.client.Project, r.short)
	return z.hasService(&r.client, full) && (isPlaced || !z.containers.connects(network))
}

// search is like Zone.search for a reserved name. It returns "" if the name leads to none of the networks.
func (r *reservation) search(networks []string) string {
	z := r.zone
	runsIn := func(network string) bool { return z.hasHost(HostName(r.short, network), r.admits) }
	isStoppedIn := func(network string) bool {
		inNetwork := func(n LocalNames) bool { return n.Network == network }
		isOwner := func(c *LocalContainer) bool {
			return c.hasName(r.short, inNetwork) && (!r.inProject || c.Project == r.client.Project)
		}
		return slices.ContainsFunc(r.owners, isOwner) || r.inProject && r.projectHasNameIn(network)
	}
	// Only connected networks have reservations.
	isUnreservedIn := func(network string) bool {
		return !z.containers.connects(network) && z.hasData(HostName(r.short, network))
	}
	for _, matches := range []func(string) bool{runsIn, isStoppedIn, isUnreservedIn} {
		if i := slices.IndexFunc(networks, matches); i >= 0 {
			return HostName(r.short, networks[i])
		}
	}
	return ""
}

// LeavesToDocker reports whether Docker must answer a client's query for an unqualified name, because that name
// leads to other running containers in a network outside the cluster. Docker answers from the first of the client's networks
// that has the name, and Stellar does not know that order. The client's own service on another machine still wins.
//
// The callback inCluster reports whether one of the client's Docker networks is a managed or connected network.
func (z *Zone) LeavesToDocker(client netip.Addr, short string, inCluster func(dockerNetwork string) bool) bool {
	z.mu.RLock()
	defer z.mu.RUnlock()
	v := z.viewOf(client)
	r := z.reservationFor(short, &v)
	if r == nil {
		return false
	}
	isInCluster := func(n LocalNames) bool { return slices.Contains(v.networks, n.Network) || inCluster(n.DockerNetwork) }
	runsOutside := func(c *LocalContainer) bool { return !c.Stopped && !slices.ContainsFunc(c.Networks, isInCluster) }
	isOwnElsewhere := func(h Host) bool { return r.inProject && h.Node != z.containers.Node && r.admits(h) }
	runsElsewhereIn := func(network string) bool { return z.hasHost(HostName(short, network), isOwnElsewhere) }
	isPlacedElsewhere := r.isSplit() && z.placed.isRemote(r.client.Project, short)
	orderMatters := slices.ContainsFunc(r.owners, runsOutside) || r.differsOutside(isInCluster)
	return orderMatters && !isPlacedElsewhere && !slices.ContainsFunc(v.networks, runsElsewhereIn)
}

// differsOutside reports whether the client's Docker networks outside the cluster have the name too, but lack one of the
// running containers to which the name leads in the cluster.
func (r *reservation) differsOutside(isInCluster func(LocalNames) bool) bool {
	client := r.zone.containers.dockerContainer(&r.client)
	if client == nil {
		return false
	}
	isOutside := func(n LocalNames) bool { return client.isIn(n.DockerNetwork) && !isInCluster(n) }
	var someOutside, someOnlyInside bool
	for _, c := range r.owners {
		switch {
		case c.Stopped:
		case c.hasName(r.short, isOutside):
			someOutside = true
		case !r.inProject || c.Project == r.client.Project:
			someOnlyInside = true
		}
	}
	return someOutside && someOnlyInside
}

// candidates narrows a name's addresses to the containers that the client may get. It modifies hosts in place.
func (z *Zone) candidates(full string, client netip.Addr, hosts []netip.Addr) []netip.Addr {
	r := z.reservationOf(full, client)
	if r == nil {
		hosts = z.preferProject(full, client, hosts)
	} else {
		hosts = slices.DeleteFunc(hosts, func(a netip.Addr) bool { return !r.admits(z.hosts.get(a)) })
	}
	return z.preferNamespace(full, client, hosts)
}
