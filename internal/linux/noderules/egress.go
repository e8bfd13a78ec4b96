package noderules

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/rules"
)

// masquerade gives the host's address to packets from this node's subnets that leave the cluster. Packets into the
// tunnel are exempt, because they would get this node's subnet address, which other nodes let into every network.
func (b *builder) masquerade() []rules.Rule {
	if !b.Masquerade {
		return nil
	}
	outbound := rules.Source.Within(b.Subnet)
	if b.isolated {
		outbound = slices.Concat(rules.In(subnetSet, rules.Source), b.notInCluster(rules.Destination))
	}
	return oneRule("the way out", rules.Destination.Outside(b.Range), outbound, notToContainers(), notOut(b.Tunnel), rules.Masquerade())
}

// translateHostQueries gives the host's DNS queries to a container a source address in that container's network.
// The host has no address in a routed network, and dnsmasq and Pi-hole ignore queries from other subnets.
// Stellar's DNS server sends such queries for each container that names another container as its resolver.
func (b *builder) translateHostQueries() (list []rules.Rule) {
	const sourceMap = "dns-sources"
	add := func(first, last, source netip.Addr) {
		addr := []rules.Type{rules.IPv4Addr}
		sources := b.ip.set(rules.Set{Name: sourceMap, Key: addr, Value: addr, Ranges: true})
		sources[joinSpans(span{first.AsSlice(), last.AsSlice()})] = string(source.AsSlice())
	}
	if b.routed() { // The rest of the default network's prefix overlaps the other networks.
		chooseQuerySources(Network{Prefix: b.Range, Subnet: b.Subnet}, b.Subnet, add)
	}
	for _, w := range b.Networks.Named {
		chooseQuerySources(w, w.Prefix, add)
	}
	if len(b.elements[sourceMap]) == 0 {
		return nil
	}
	for _, protocol := range udpAndTCP {
		list = append(list, rule("the host's queries to containers", toPort(protocol, dnsPort), rules.FromHost(),
			rules.ConnStatus.Lacks(rules.StatusTranslated), rules.SendAsMapped(sourceMap, rules.Destination)))
	}
	return ipv4Only(list...)
}

// chooseQuerySources calls add with the source address for each range of servers. The source lies in this node's subnet,
// so that the replies come back. No container has the subnet's first or last address, but containers treat both
// ends of the whole network as broadcast addresses. If the subnet is the whole network, the source is its second address.
func chooseQuerySources(w Network, servers netip.Prefix, add func(first, last, source netip.Addr)) {
	switch first := w.Subnet.Addr(); {
	case !w.Subnet.IsValid():
	case first != w.Prefix.Addr():
		add(servers.Addr(), LastAddr(servers), first)
	case w.Subnet != w.Prefix:
		add(servers.Addr(), LastAddr(servers), LastAddr(w.Subnet))
	default:
		second := first.Next()
		add(second, second, second.Next()) // A server drops packets from its own address.
		add(second.Next(), LastAddr(servers), second)
	}
}
