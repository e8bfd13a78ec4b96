package feeder

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// containerOf strips the per-interface fields from a lease owner, so that all leases of a container get the same key.
func containerOf(o ipam.Owner) ipam.Owner {
	switch o.Kind {
	case ipam.OwnerCNI:
		o.Namespace, o.Interface = "", "" // For a CNI owner, Namespace holds the name of the CNI network.
	case ipam.OwnerContainer:
		o.Interface = ""
	default:
	}
	return o
}

// siblings groups endpoints by container, and omits containers with a single endpoint. Unattached endpoints are included, so
// that all of a container's networks are known as soon as its first interface is attached.
//
// Each group is sorted in the order of the container's networks. The saved zone supplies that order until the container's
// labels have been read.
func siblings(endpoints []directory.Lease, saved map[netip.Addr]zone.Host) map[ipam.Owner][]directory.Lease {
	first, all := make(map[ipam.Owner]int, len(endpoints)), map[ipam.Owner][]directory.Lease{}
	for i := range endpoints {
		c := containerOf(endpoints[i].Owner)
		switch j, seen := first[c]; {
		case !seen:
			first[c] = i
		case all[c] == nil:
			all[c] = []directory.Lease{endpoints[j], endpoints[i]}
		default:
			all[c] = append(all[c], endpoints[i])
		}
	}
	for _, list := range all {
		awaitsLabels := func(e directory.Lease) bool { return !e.Known && (e.Attached || !e.Unusable) }
		known := !slices.ContainsFunc(list, awaitsLabels)
		rank := func(e directory.Lease) int {
			if known {
				return e.Position
			}
			if i := slices.Index(saved[e.Addr].Networks, e.Network); i >= 0 {
				return i
			}
			return len(list)
		}
		slices.SortFunc(list, func(a, b directory.Lease) int {
			x, y := a.Owner.Interface, b.Owner.Interface // eth2 before eth10
			return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(len(x), len(y)), cmp.Compare(x, y))
		})
	}
	return all
}

// networksOf returns the names of a container's networks, given all of its endpoints. It returns nil if there are fewer
// than two networks.
//
// A network counts if its endpoint is attached or is about to be attached. An unattached endpoint is expected to attach
// soon, unless it is marked unusable. After an agent restart, only attached endpoints count until the container's
// labels have been read again.
func networksOf(all []directory.Lease) (networks []string) {
	unread := slices.ContainsFunc(all, func(e directory.Lease) bool { return e.Attached && !e.Known })
	for _, e := range all {
		willAttach := !e.Unusable && !unread
		if (e.Attached || willAttach) && !slices.Contains(networks, e.Network) {
			networks = append(networks, e.Network)
		}
	}
	if len(networks) < 2 {
		return nil
	}
	return networks
}

// withView returns h with the container's own DNS settings: its networks, links, resolvers and search domains. The parameter
// all lists the container's endpoints, and search maps addresses to search domains. The caller holds a.refreshing.
func (a *Announcer) withView(h zone.Host, e directory.Lease, all []directory.Lease, search map[netip.Addr][]string) zone.Host {
	h.Networks = networksOf(all)
	if e.Known {
		h.Links, h.Resolvers = parseLinks(e.Links), parseResolvers(e, all)
	}
	h.HostAddr = e.HostAddr
	if saved := a.saved[e.Addr]; !e.Known && saved.Owner == h.Owner {
		h.HostAddr = saved.HostAddr
	}
	domains, read := search[e.Addr]
	for _, sibling := range slices.Backward(all) { // The search domains are recorded under the container's first address.
		if d, ok := search[sibling.Addr]; ok {
			domains, read = d, true
		}
	}
	if saved := a.saved[e.Addr]; !read && saved.Owner == h.Owner {
		domains = saved.Search
	}
	h.Search = domains
	if h.Name == "" { // Use a placeholder name, because the container's queries wait until it appears in the zone.
		h.Addr, h.Network, h.Node, h.Name = e.Addr, e.Network, a.cfg.Node, zone.AddrLabel(e.Addr)
	}
	return h
}

// parseLinks turns Lease.Links into Host.Links. If an alias occurs twice, the first link wins.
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

// parseResolvers converts Lease.Resolvers to Host.Resolvers. It omits loopback addresses, because the server would reach
// the host's loopback instead of the container's. It also omits the container's own addresses, to prevent a forwarding loop.
func parseResolvers(e directory.Lease, all []directory.Lease) (servers []netip.Addr) {
	for _, item := range ipam.SplitNames(e.Resolvers) {
		a, err := netip.ParseAddr(item)
		own := a == e.Addr || slices.ContainsFunc(all, func(sibling directory.Lease) bool { return sibling.Addr == a })
		isLocal := own || a.IsLoopback() || a.IsUnspecified()
		if err == nil && !isLocal && len(servers) < zone.MaxServers {
			servers = append(servers, a)
		}
	}
	return servers
}
