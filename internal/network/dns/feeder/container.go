package feeder

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// containerOf returns what the owners of one container's leases have in common.
func containerOf(o ipam.Owner) ipam.Owner {
	switch o.Kind {
	case ipam.OwnerCNI:
		o.Namespace, o.Interface = "", "" // its namespace is the CNI network
	case ipam.OwnerContainer:
		o.Interface = ""
	default:
	}
	return o
}

// siblings returns the endpoints of each container that has several, in the order of its networks.
// A lease counts before it is attached, so that the container's first host already names all
// networks. Until all labels are read, the order is that of the saved zone.
func siblings(endpoints []Endpoint, saved map[netip.Addr]zone.Host) map[ipam.Owner][]Endpoint {
	first, all := make(map[ipam.Owner]int, len(endpoints)), map[ipam.Owner][]Endpoint{}
	for i := range endpoints {
		c := containerOf(endpoints[i].Owner)
		switch j, seen := first[c]; {
		case !seen:
			first[c] = i
		case all[c] == nil:
			all[c] = []Endpoint{endpoints[j], endpoints[i]}
		default:
			all[c] = append(all[c], endpoints[i])
		}
	}
	for _, list := range all {
		known := !slices.ContainsFunc(list, func(e Endpoint) bool { return !e.Known && (e.Attached || !e.Unusable) })
		rank := func(e Endpoint) int {
			if known {
				return e.Position
			}
			if i := slices.Index(saved[e.Addr].Networks, e.Network); i >= 0 {
				return i
			}
			return len(list)
		}
		slices.SortFunc(list, func(a, b Endpoint) int {
			x, y := a.Owner.Interface, b.Owner.Interface // eth2 before eth10
			return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(len(x), len(y)), cmp.Compare(x, y))
		})
	}
	return all
}

// networksOf returns Host.Networks for the endpoints from siblings. A lease without an interface
// counts only while it is about to get one: not if it is unusable, nor while a restarted agent has
// not looked at the running container.
func networksOf(all []Endpoint) (networks []string) {
	unread := slices.ContainsFunc(all, func(e Endpoint) bool { return e.Attached && !e.Known })
	for _, e := range all {
		if (e.Attached || !e.Unusable && !unread) && !slices.Contains(networks, e.Network) {
			networks = append(networks, e.Network)
		}
	}
	if len(networks) < 2 {
		return nil
	}
	return networks
}

// withView adds to an endpoint's host what decides the answers to its own queries. all are the
// container's endpoints from siblings, search the search lists by address. The caller holds refreshing.
func (a *Announcer) withView(h zone.Host, e Endpoint, all []Endpoint, search map[netip.Addr][]string) zone.Host {
	h.Networks = networksOf(all)
	if e.Known {
		h.Links, h.Resolvers = parseLinks(e.Links), parseResolvers(e, all)
	}
	domains, read := search[e.Addr]
	for _, sibling := range slices.Backward(all) { // its resolv.conf is recorded under its first address
		if d, ok := search[sibling.Addr]; ok {
			domains, read = d, true
		}
	}
	if saved := a.saved[e.Addr]; !read && saved.Owner == h.Owner {
		domains = saved.Search
	}
	h.Search = domains
	if h.Name == "" { // the zone holds no host without a name, and a client's queries wait for its host
		h.Addr, h.Network, h.Node, h.Name = e.Addr, e.Network, a.cfg.Node, zone.AddrLabel(e.Addr)
	}
	return h
}

// parseLinks turns Endpoint.Links into Host.Links. The first link of an alias counts.
func parseLinks(list string) (links map[string]string) {
	for _, item := range slices.Backward(ipam.SplitNames(strings.ToLower(list))) {
		if target, alias, _ := strings.Cut(item, ":"); zone.ValidName(target) && zone.ValidName(alias) {
			if links == nil {
				links = map[string]string{}
			}
			links[alias] = target
		}
	}
	return links
}

// parseResolvers turns Endpoint.Resolvers into Host.Resolvers. It omits loopback, which would be the
// host's, and the container itself, whose resolver may forward to this server.
func parseResolvers(e Endpoint, all []Endpoint) (servers []netip.Addr) {
	for _, item := range ipam.SplitNames(e.Resolvers) {
		a, err := netip.ParseAddr(item)
		own := a == e.Addr || slices.ContainsFunc(all, func(sibling Endpoint) bool { return sibling.Addr == a })
		if err == nil && !own && !a.IsLoopback() && !a.IsUnspecified() && len(servers) < zone.MaxServers {
			servers = append(servers, a)
		}
	}
	return servers
}
