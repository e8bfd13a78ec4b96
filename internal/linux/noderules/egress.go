package noderules

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"stellar.io/stellar/internal/linux/rules"
)

// masquerade returns rules that masquerade traffic from this node's subnets to destinations outside the cluster.
//
// Packets that enter the tunnel are exempt, because masquerading them would break the isolation between networks. It
// would give a container's packets the node's own Stellar address, and other nodes let that address reach every
// network.
func (b *builder) masquerade() []rules.Rule {
	if !b.Masquerade {
		return nil
	}
	outbound := rules.Source.Within(b.Subnet)
	if b.isolated {
		outbound = slices.Concat(rules.In(subnetSet, rules.Source), b.notInCluster(rules.Destination))
	}
	return oneRule("masquerade containers' packets that leave the cluster", rules.Destination.Outside(b.Range), outbound, notToContainers(), notOut(b.Tunnel), rules.Masquerade())
}

// translateHostQueries returns SNAT rules for DNS queries from the host to a container. Stellar's DNS server sends such
// queries when one container uses another as its resolver.
//
// dnsmasq and Pi-hole answer only queries from their own subnet, but the host has no address in a routed network. The
// rules therefore borrow a source address from the resolver's network.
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
		list = append(list, rule("give the host's DNS queries a source in the container's network", toPort(protocol, dnsPort), rules.FromHost(),
			rules.ConnStatus.Lacks(rules.StatusTranslated), rules.SendAsMapped(sourceMap, rules.Destination)))
	}
	return ipv4Only(list...)
}

// chooseQuerySources chooses the source address that the host uses to query DNS servers in network w. It calls add once
// for each range of server addresses.
//
// The source must be in this node's subnet, so that replies come back. For the subnet 10.1.0.0/24, the best choices are
// 10.1.0.0 and 10.1.0.255, because no container uses them. But if the subnet is the whole network, containers treat
// these two as broadcast addresses. The source is then 10.1.0.1.
func chooseQuerySources(w Network, servers netip.Prefix, add func(first, last, source netip.Addr)) {
	switch first := w.Subnet.Addr(); {
	case !w.Subnet.IsValid():
	case first != w.Prefix.Addr():
		add(servers.Addr(), netipx.PrefixLastIP(servers), first)
	case w.Subnet != w.Prefix:
		add(servers.Addr(), netipx.PrefixLastIP(servers), netipx.PrefixLastIP(w.Subnet))
	default:
		second := first.Next()
		add(second, second, second.Next()) // A server drops packets from its own address.
		add(second.Next(), netipx.PrefixLastIP(servers), second)
	}
}
