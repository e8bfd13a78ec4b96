package netsetup

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/rules"
)

// The host has no address in a routed network, so its DNS queries would come from outside the server's subnet.
// dnsmasq and Pi-hole ignore such queries, and Stellar's DNS server sends them for each container that names
// another as its resolver. So the table `inet stellar` gives them a source in the network, as a bridge would:
//
//	chain dns-source { type nat hook postrouting priority srcnat;
//	    th dport 53 fib saddr type local ct status ! dnat snat ip to ip daddr map @dns-sources }
const dnsSourceName = "dns-sources"

// addDNSSources adds that chain to t if the node has a subnet of a routed network.
func addDNSSources(t *rules.Table, elements rules.Elements, r *networkList) {
	sources := dnsSources(r)
	if len(sources) == 0 {
		return
	}
	elements[dnsSourceName] = sources
	t.Sets = append(t.Sets, rules.Set{Name: dnsSourceName, Key: []rules.Type{rules.IPv4Addr}, Value: []rules.Type{rules.IPv4Addr}, Ranges: true})
	chain := rules.Chain{Name: "dns-source", Type: rules.NAT, Hook: rules.Postrouting, Priority: masqueradePriority}
	for _, protocol := range []byte{unix.IPPROTO_UDP, unix.IPPROTO_TCP} {
		chain.Rules = append(chain.Rules, rules.NewRule("the host's queries to containers", rules.Only(rules.IPv4), rules.IsIP(),
			rules.Protocol.Is(protocol), rules.DestPort.Is(port16(dnsPort)...), rules.FromHost(), rules.ConnStatus.Lacks(rules.StatusTranslated),
			rules.SendAsMapped(dnsSourceName, rules.Destination)))
	}
	t.Chains = append(t.Chains, chain)
}

// dnsSources returns the source address for each range of servers. It lies in this node's subnet, so that the
// replies come back. No container has the subnet's first or last address, but containers take the
// ends of their whole prefix for broadcast addresses. There the source is the usual gateway's.
func dnsSources(r *networkList) map[string]string {
	sources := map[string]string{}
	add := func(first, last, source netip.Addr) {
		sources[joinSpans([]span{{first.AsSlice(), last.AsSlice()}})] = string(source.AsSlice())
	}
	for _, w := range r.all {
		servers := w.Prefix
		if !w.named {
			servers = w.Subnet // the rest of its prefix overlaps the other networks
		}
		switch first := w.Subnet.Addr(); {
		case !w.routed || !w.Subnet.IsValid():
		case first != w.Prefix.Addr():
			add(servers.Addr(), lastOf(servers), first)
		case w.Subnet != w.Prefix:
			add(servers.Addr(), lastOf(servers), lastOf(w.Subnet))
		default:
			gateway := first.Next()
			add(gateway, gateway, gateway.Next()) // a server drops packets from its own address
			add(gateway.Next(), lastOf(servers), gateway)
		}
	}
	return sources
}
