package zone

import (
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/ipam"
)

// view is the zone as one client sees it: which networks are visible, and in which order they are searched.
//
// The server keeps the search order, so that a container's resolv.conf need not change when the container joins or
// leaves a network. That file has just two search domains. A lookup of "db" first queries db.NETWORK.stellar.internal,
// which names the container's first network. It then queries db.stellar.internal, for which the server searches all
// networks in the view.
type view struct {
	client netip.Addr
	host   Host // zero if the client is not a container, or is not in the zone yet
	// source is the network that contains the client's address. source.Sees is extended to include the client's other
	// networks, as well as every network accessible from those networks.
	source   Network
	networks []string // the client's networks, in search order

	sender client
	docker *LocalContainer // the client, if it is in a user-defined Docker network
	// namesNetwork is true if the query is about one network, and not about all networks of the client.
	namesNetwork bool
}

// viewOf returns a client's view. The caller has locked z.
func (z *Zone) viewOf(client netip.Addr) view {
	v := view{client: client, host: z.hosts.get(client), source: z.clientNetwork(client)}
	v.sender, v.docker = z.senderAt(client), z.containers.dockerContainer(&v.host)
	if v.source.Name == "" {
		return v
	}
	v.networks = v.host.Networks
	if len(v.networks) == 0 {
		v.networks = []string{v.source.Name}
		return v
	}
	v.source.Sees = slices.Clone(v.networks)
	for _, n := range z.networks {
		if slices.Contains(v.networks, n.Name) {
			v.source.Sees = append(v.source.Sees, n.Sees...)
		}
	}
	return v
}

// senderAt returns the client with an address. Any address without a container stands for the host. The caller has locked z.
func (z *Zone) senderAt(a netip.Addr) client {
	switch h := z.leaseAt(a); {
	case z.isLaptop(a):
		return client{}
	case h.Name != "":
		return clientOf(&h)
	}
	return client{node: z.self()}
}

func clientOf(h *Host) client {
	return client{node: h.Node, namespace: h.Namespace(), project: h.Project}
}

// sharesDockerNetwork reports whether the query covers the Docker network in which a container has a name. That network
// need not be in the cluster.
func (v *view) sharesDockerNetwork(held heldName) bool {
	return v.docker != nil && !v.namesNetwork && v.docker.isIn(held.dockerNetwork)
}

// expand applies the client's links and search order to a queried name. It returns the name to look up in the zone, which
// may not exist, or "" if the query is for the host's resolver. The caller has locked z.
func (z *Zone) expand(full string, v view) string {
	if full == Domain {
		return full
	}
	if !strings.HasSuffix(full, "."+Domain) {
		return z.expandShort(strings.TrimSuffix(full, "."), v)
	}
	prefix, name := cutPortPrefix(full)
	rest, ok := strings.CutSuffix(name, "."+Domain)
	if !ok || len(v.networks) == 0 {
		return full
	}
	if short, ok := strings.CutSuffix(rest, "."+v.networks[0]); ok {
		if target, linked := v.host.Links[short]; linked {
			return prefix + z.expandTarget(target, v)
		}
		// Search all of the client's networks now. The client stops at the first name that exists, so it would otherwise miss the
		// right container in a later network. A resolver in a Docker network appends no network by itself.
		if len(v.networks) > 1 && v.docker == nil && (z.exists(name) || z.isTaken(short)) {
			if found := z.search(short, v); found != "" {
				return prefix + found
			}
		}
	}
	if z.isTaken(rest) && !z.hidden(name, v.source) {
		if !z.choosesOwner(rest) {
			return full
		}
		// A resolver gets here after an empty answer in the first search domain, as for a stopped container.
		if found := z.search(rest, v); z.meaningOf(found, &v, new(claimBuffer)).hasOwner() {
			return prefix + found
		}
		return full
	}
	if target, linked := v.host.Links[rest]; linked {
		return prefix + z.expandTarget(target, v)
	}
	if found := z.search(rest, v); found != "" {
		return prefix + found
	}
	return full
}

// expandShort is like expand, but for a name outside Domain. The name must not end with a dot.
func (z *Zone) expandShort(short string, v view) string {
	if short == "" || len(v.networks) == 0 {
		return ""
	}
	if target, linked := v.host.Links[short]; linked {
		return z.expandTarget(target, v)
	}
	if strings.Contains(short, ".") {
		return z.peerName(short, v)
	}
	if found := z.search(short, v); found != "" {
		return found
	}
	if first := HostName(short, v.networks[0]); z.names.get(first).below > 0 || z.records[short+"."+Domain] != nil {
		return first
	}
	return ""
}

// expandTarget returns the fully qualified name of a link's target. It does not follow further links.
func (z *Zone) expandTarget(target string, v view) string {
	if found := z.search(target, v); found != "" {
		return found
	}
	if full := target + "."; InZone(full) {
		return full
	}
	if z.isTaken(target) {
		return target + "." + Domain
	}
	return HostName(target, v.networks[0])
}

// search looks for a short name in the client's networks, and returns the fully qualified match or "". The first network
// that has the name answers. A later one comes first only if the client's compose project has the name there, or if the
// name's owner runs only there.
func (z *Zone) search(short string, v view) (found string) {
	var buffer claimBuffer
	var isInProject, isStopped bool
	var owner Claim
	for _, network := range v.networks {
		full := HostName(short, network)
		m := z.meaningOf(full, &v, &buffer)
		hasName := m.scope < inOtherNamespace
		if !hasName && !z.hasStaticData(full) {
			continue
		}
		runsHere := isStopped && m.Reason == 0 && owner.sharesNamesWithAny(m.Claims, z.splits)
		if found == "" || m.isInProject() && !isInProject || runsHere {
			found, isInProject, isStopped = full, m.isInProject(), m.Reason == ReasonStopped
			if isStopped {
				owner = m.Claims[0]
			}
		}
	}
	return found
}

// defaultCNINetwork is the CNI network name that `stellar cni install` gives to the default network.
const defaultCNINetwork = "stellar"

// peerName expands a dotted name, such as db.stellar, to the fully qualified name of a container in the client's
// networks. It returns "" if no container matches. A match hides a public DNS name, so only these forms are accepted:
//   - <container>.stellar, for a container in the default network.
//   - <container>.<CNI network>, if the client or the container uses that CNI network.
//   - A container's own dotted name, such as api.example.com, if the container is in the client's compose project, or
//     if isNeighbour holds.
func (z *Zone) peerName(name string, v view) string {
	if found := z.search(name, v); found != "" {
		m := z.meaningOf(found, &v, new(claimBuffer))
		isNeighbour := func(c Claim) bool { return c.Runs() && v.isNeighbour(z.hosts.get(c.Addr)) }
		if m.isInProject() || slices.ContainsFunc(m.Claims, isNeighbour) {
			return found
		}
	}
	short, suffix, _ := strings.CutLast(name, ".")
	for _, network := range v.networks {
		namesClientNetwork := suffix == v.host.CNINetwork && network == v.host.Network
		namesDefaultNetwork := suffix == defaultCNINetwork && network == ipam.DefaultNetwork
		matches := func(h Host) bool { return namesClientNetwork || namesDefaultNetwork || h.CNINetwork == suffix }
		if full := HostName(short, network); z.hasHost(full, matches) {
			return full
		}
	}
	return ""
}

// isNeighbour reports whether h is on the client's node, and shares a CNI network with the client. Two compose containers
// of one node are neighbours in any network but the default one.
func (v *view) isNeighbour(h Host) bool {
	switch bothInProjects := v.host.Project != "" && h.Project != ""; {
	case h.Node != v.host.Node:
		return false
	case bothInProjects && h.Network != ipam.DefaultNetwork:
		return true
	case v.host.CNINetwork == "" || h.CNINetwork == "":
		return false
	}
	// A client can have several interfaces, but its CNINetwork describes only the interface that sent the query. If the
	// client reaches h through another interface, assume that the CNI networks match.
	return h.CNINetwork == v.host.CNINetwork || h.Network != v.host.Network
}

// hostAddrs returns the addresses of all running containers with a fully qualified name.
func (z *Zone) hostAddrs(full string) []netip.Addr { return z.names.appendHosts(nil, full) }

// hasHost reports whether any host with the given fully qualified name satisfies match.
func (z *Zone) hasHost(full string, match func(Host) bool) bool {
	n, at := z.names.get(full), func(a netip.Addr) bool { return match(z.hosts.get(a)) }
	return slices.ContainsFunc(n.hosts, at) || slices.ContainsFunc(n.ready, at)
}

// hasData reports whether a name has addresses or static records. Unlike z.exists, it ignores names that only have subdomains.
func (z *Zone) hasData(full string) bool { return z.names.hasAddrs(full) || z.hasStaticData(full) }

// hasStaticData reports whether a name has records, or is made of a container's address. It then exists for every client.
func (z *Zone) hasStaticData(full string) bool {
	_, isAddr := z.addrName(full)
	return isAddr || z.records[full] != nil
}

// isTaken reports whether the name <short>.stellar.internal is already taken, for example by a static record.
func (z *Zone) isTaken(short string) bool {
	full := short + "." + Domain
	return full == OwnHostName || z.hasData(full)
}
