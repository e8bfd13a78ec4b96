package zone

import (
	"net/netip"
	"slices"
	"strings"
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
}

// viewOf returns a client's view. The caller has locked z.
func (z *Zone) viewOf(client netip.Addr) view {
	v := view{client: client, host: z.hosts.get(client), source: z.clientNetwork(client)}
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
		// right container in a later network.
		if len(v.networks) > 1 && (z.exists(name) || z.isTaken(short)) && !z.namesNetwork(short, &v) {
			if found := z.search(short, v); found != "" {
				return prefix + found
			}
		}
	}
	if z.isTaken(rest) && !z.hidden(name, v.source) {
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

// namesNetwork reports whether the query for a reserved name in the client's first network is about that network alone.
// That is so for a container in a Docker network, whose resolver does not append the network's domain by itself.
func (z *Zone) namesNetwork(short string, v *view) bool {
	return z.containers.dockerContainer(&v.host) != nil && z.reservationFor(short, v) != nil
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
	if found := z.search(short, v); found != "" || z.reservationFor(short, &v) != nil {
		return found
	}
	if first := HostName(short, v.networks[0]); z.exists(first) || z.records[short+"."+Domain] != nil {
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

// search looks for a short name in the client's networks, in order, and returns the fully qualified match or "". A service
// in the client's compose project takes precedence in any network, even if the service is stopped. The client's
// containerd namespace comes next.
func (z *Zone) search(short string, v view) string {
	if r := z.reservationFor(short, &v); r != nil {
		return r.search(v.networks)
	}
	var stopped, foreign string
	scope := z.scopeOf(short, &v.host)
	for _, network := range v.networks {
		full := HostName(short, network)
		if v.host.Project != "" {
			if z.hasHost(full, scope.includes) {
				return full
			}
			if stopped == "" && z.hasService(&v.host, full) {
				stopped = full
			}
		}
		if foreign == "" && z.hasData(full) {
			foreign = full
		}
	}
	if stopped != "" {
		return stopped
	}
	return z.searchNamespace(short, foreign, &v)
}

// hasHost reports whether any host with the given fully qualified name satisfies match.
func (z *Zone) hasHost(full string, match func(Host) bool) bool {
	n, at := z.names.get(full), func(a netip.Addr) bool { return match(z.hosts.get(a)) }
	return slices.ContainsFunc(n.hosts, at) || slices.ContainsFunc(n.ready, at)
}

// hasData reports whether a name has addresses or static records. Unlike z.exists, it ignores names that only have subdomains.
func (z *Zone) hasData(full string) bool {
	if z.names.hasAddrs(full) {
		return true
	}
	_, isAddr := z.addrName(full)
	return isAddr || z.records[full] != nil
}

// isTaken reports whether the name <short>.stellar.internal is already taken, for example by a static record.
func (z *Zone) isTaken(short string) bool {
	full := short + "." + Domain
	return full == OwnHostName || z.hasData(full)
}
