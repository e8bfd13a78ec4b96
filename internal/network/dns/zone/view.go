package zone

import (
	"net/netip"
	"slices"
	"strings"
)

// view is the zone as one client sees it.
//
// A container's resolv.conf has two search domains: that of its first network, and Domain. Its
// resolver therefore asks for db.FIRST.Domain, which stays that network's name, and then for
// db.Domain, which stands for db in all its networks. So the file need not change when the
// container joins or leaves a network.
type view struct {
	host Host // zero if the client is no container, or not in the zone yet
	// source is the network of the client's address. Sees has all the client's other networks too,
	// and what those see.
	source   Network
	networks []string // in the order of the search; none for a client outside all networks
}

// viewOf returns a client's view. The caller has locked z.
func (z *Zone) viewOf(client netip.Addr) view {
	v := view{host: z.hosts.get(client), source: z.clientNetwork(client)}
	if v.source.Name == "" {
		return v
	}
	if v.networks = v.host.Networks; len(v.networks) == 0 {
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

// expand returns the name of the zone that full stands for in a view, or "" if full is for the
// host's resolver. The result need not exist. The caller has locked z.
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
		// A resolver that gets an answer here, or another one at short.Domain, never sees the
		// container of a later network.
		if len(v.networks) > 1 && (z.exists(name) || z.reserved(short)) {
			if found := z.search(short, v); found != "" {
				return prefix + found
			}
		}
	}
	if z.reserved(rest) && !z.hidden(name, v.source) {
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

// expandShort is expand for a name outside Domain, without its last dot.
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
	if first := HostName(short, v.networks[0]); z.exists(first) || z.records[short+"."+Domain] != nil {
		return first
	}
	return ""
}

// expandTarget returns the name of the zone for the target of a link. Links do not chain.
func (z *Zone) expandTarget(target string, v view) string {
	if found := z.search(target, v); found != "" {
		return found
	}
	if full := target + "."; InZone(full) {
		return full
	}
	if z.reserved(target) {
		return target + "." + Domain
	}
	return HostName(target, v.networks[0])
}

// search returns the full name of short in the first of the view's networks that has it, or "".
// The client's compose project comes first, in whichever network; also while its service is down.
func (z *Zone) search(short string, v view) string {
	var stopped, foreign string
	for _, network := range v.networks {
		full := HostName(short, network)
		if project := v.host.Project; project != "" {
			if z.hasHost(full, func(h Host) bool { return h.Project == project }) {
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
	return foreign
}

// hasHost reports whether a host of that name matches.
func (z *Zone) hasHost(full string, match func(Host) bool) bool {
	n, at := z.names.get(full), func(a netip.Addr) bool { return match(z.hosts.get(a)) }
	return slices.ContainsFunc(n.hosts, at) || slices.ContainsFunc(n.ready, at)
}

// hasData is exists without the names that only have others below them.
func (z *Zone) hasData(full string) bool {
	if z.names.hasAddrs(full) {
		return true
	}
	_, isAddr := z.addrName(full)
	return isAddr || z.records[full] != nil
}

// reserved reports whether short.Domain has a meaning of its own.
func (z *Zone) reserved(short string) bool {
	full := short + "." + Domain
	return full == ownHostName || z.hasData(full)
}

// cutPortPrefix splits _PORT._tcp. or _tcp. off a name.
func cutPortPrefix(full string) (prefix, name string) {
	name, _, ok := portName(full)
	if !ok {
		name = strings.TrimPrefix(full, "_tcp.")
	}
	return full[:len(full)-len(name)], name
}
