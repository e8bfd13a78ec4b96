package noderules

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// With Node.RedirectDNS, the DNS server listens at dnsrelay.Port, so that other programs can bind port 53 of all addresses.
// The rules rewrite a query's port after all filters, and an answer's port before connection tracking. The host's firewall
// therefore sees only port 53. Where the kernel refuses to rewrite packets, the rules use destination NAT instead.

const dnsPort, dnsOverTLSPort = 53, 853

// dnsInputPorts returns the destination ports that queries to the gateway can have in the host's input hook.
func (h Host) dnsInputPorts() []uint16 {
	if h.RewriteRefused {
		return []uint16{dnsPort, dnsrelay.Port}
	}
	return []uint16{dnsPort}
}

// dropForeignQueries returns rules that let only the host and its containers send DNS queries to the gateway address.
// The rules drop queries from anywhere else.
func dropForeignQueries(gateway netip.Addr, port uint16) (list []rules.Rule) {
	for _, protocol := range udpAndTCP {
		list = append(list, rule("drop DNS queries from outside the cluster", toAddr(gateway), notFromContainers(), notIn("lo"), toPort(protocol, port), deny()))
	}
	return list
}

// translateDNS applies destination NAT to DNS queries for the gateway, even if their destination stays the same. The
// kernel then skips later NAT chains, so Docker cannot divert the queries to a container that publishes port 53.
func (b *builder) translateDNS() []rules.Rule {
	if !b.RedirectDNS {
		return nil
	}
	var list []rules.Rule
	for _, protocol := range udpAndTCP {
		query := toPort(protocol, dnsPort)
		if b.RewriteRefused {
			list = append(list,
				rule("label DNS queries", query, rules.SetLabel(layout.DNSLabel)),
				rule("translate DNS queries to the server's port", query, rules.SendToAddrPort(netip.AddrPortFrom(b.Gateway, dnsrelay.Port))))
		} else {
			list = append(list, rule("keep a published port 53 from taking the gateway's queries", query, rules.SendToAddr(b.Gateway)))
		}
	}
	return oneRule("translate DNS queries to the gateway", toAddr(b.Gateway), b.ip.jumpIPv4(layout.DNSNAT, list...))
}

// protectDNSSocket drops packets that are sent directly to the server's port, because they would bypass the filters for port 53.
func (b *builder) protectDNSSocket() []rules.Rule {
	if !b.RedirectDNS {
		return nil
	}
	var list []rules.Rule
	for _, protocol := range udpAndTCP {
		toSocket := toPort(protocol, dnsrelay.Port)
		if b.RewriteRefused {
			list = append(list,
				rule("pass translated DNS queries", toSocket, rules.HasLabel(layout.DNSLabel), rules.Return()),
				rule("drop DNS queries that would reach another program", toPort(protocol, dnsPort), rules.Drop()))
		}
		list = append(list, rule("drop direct packets to the DNS server's port", toSocket, rules.Drop()))
	}
	return oneRule("protect the DNS server's port", toAddr(b.Gateway), b.ip.jumpIPv4("dns-socket", list...))
}

// redirectDNSQueries returns rules that redirect DNS queries from port 53 to dnsrelay.Port. If nothing listens on
// dnsrelay.Port, queries are not redirected, because an older DNS server may still be listening on port 53.
func (b *builder) redirectDNSQueries() []rules.Rule {
	if !b.RedirectDNS || b.RewriteRefused {
		return nil
	}
	var list []rules.Rule
	for _, protocol := range udpAndTCP {
		query, toSocket := toPort(protocol, dnsPort), toPort(protocol, dnsrelay.Port)
		list = slices.Concat(list,
			rules.DestPortRules("rewrite DNS queries to the server's port", query, protocol, dnsrelay.Port),
			oneRule("pass the query if the DNS server listens", toSocket, rules.HasSocket(), rules.Return()),
			rules.DestPortRules("restore port 53 if the DNS server does not listen", toSocket, protocol, dnsPort),
			oneRule("drop DNS queries that would reach another program", query, rules.HasWildcardSocket(), rules.Drop()))
	}
	return oneRule("redirect DNS queries to the server's port", toAddr(b.Gateway), b.ip.jumpIPv4("dns-queries", list...))
}

func (b *builder) restoreDNSAnswers() (list []rules.Rule) {
	if !b.RedirectDNS || b.RewriteRefused {
		return nil
	}
	for _, protocol := range udpAndTCP {
		fromSocket := slices.Concat(fromAddr(b.Gateway), rules.Protocol.Is(protocol), rules.SourcePort.Is(bigEndian(dnsrelay.Port)...))
		list = append(list, rule("give DNS answers the source port 53", fromSocket, rules.SetSourcePort(protocol, dnsPort)))
	}
	return ipv4Only(list...)
}

func (n Node) hasInternalNetwork() bool {
	return slices.ContainsFunc(n.Networks.Named, func(w Network) bool { return w.Internal })
}

// limitInternalDNS returns rules that stop internal networks from leaking DNS queries to the outside. The rules block
// other programs' DNS servers on nodes and on published ports, because such servers would forward the queries. Queries
// sent directly to a container are subject to the usual grants between networks.
func (b *builder) limitInternalDNS() (list []rules.Rule) {
	if !b.hasInternalNetwork() {
		return nil
	}
	chain := b.ip.chain("internal-queries",
		rule("pass queries to containers", b.inCluster(rules.Destination), rules.NotToHost(), rules.Return()),
		rule("check queries to hosts", rules.Goto(b.ownDNSOnlyChain())))
	for _, port := range []uint16{dnsPort, dnsOverTLSPort} {
		list = append(list, rule("check DNS queries from internal networks", rules.DestPort.Is(bigEndian(port)...), fromInternal(), notIn("lo"), rules.Jump(chain)))
	}
	return list
}

// limitInternalDNSToHost returns an input rule that keeps internal networks from querying any DNS server on the host
// except Stellar's. It closes a gap in limitInternalDNS, which recognises the host by its addresses. A broadcast, for
// example, reaches the host's servers without using one of those addresses.
func (b *builder) limitInternalDNSToHost() []rules.Rule {
	if !b.hasInternalNetwork() {
		return nil
	}
	return oneRule("check internal networks' queries to this host", fromInternal(), notIn("lo"), rules.Jump(b.ownDNSOnlyChain()))
}

// ownDNSOnlyChain drops all DNS queries except those to Stellar's server.
func (b *builder) ownDNSOnlyChain() string {
	redirected := translated()
	if b.RewriteRefused { // The translation to Stellar's own server does not count.
		redirected = slices.Concat(redirected, rules.LacksLabel(layout.DNSLabel))
	}
	list := oneRule("pass replies", reply(), rules.Return())
	for _, protocol := range udpAndTCP {
		query := toPort(protocol, dnsPort)
		list = append(list,
			rule("drop DNS queries that another program has redirected", query, redirected, deny()),
			rule("pass queries to Stellar's DNS server", query, b.toOwnDNS(), rules.Return()),
			rule("drop queries to other DNS servers", query, deny()),
			rule("drop DNS over TLS or QUIC", toPort(protocol, dnsOverTLSPort), deny()))
	}
	return b.ip.chain("own-dns-only", list...)
}

// keepInternalDNS returns rules that stop other programs from redirecting the queries that internal networks send to
// Stellar's DNS server. The rules apply a DNAT that leaves the destination unchanged. This works because the kernel
// skips all later DNAT rules once one has matched.
func (b *builder) keepInternalDNS() (list []rules.Rule) {
	if !b.hasInternalNetwork() {
		return nil
	}
	for _, protocol := range udpAndTCP {
		list = append(list, rule("keep other programs from redirecting internal networks' queries", toPort(protocol, dnsPort), b.toOwnDNS(), fromInternal(), rules.SendToAddr(b.Gateway)))
	}
	return list
}

// toOwnDNS matches packets addressed to Stellar's DNS server, which listens only on the gateway's IPv4 address. It
// matches nothing while Node.OwnDNS is false.
func (b *builder) toOwnDNS() rules.Expr {
	var servers []netip.Addr
	if b.OwnDNS {
		servers = append(servers, b.Gateway)
	}
	return slices.Concat(rules.Only(rules.IPv4), rules.In(b.ip.addressSet("own-dns", servers), rules.Destination))
}
