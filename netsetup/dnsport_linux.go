package netsetup

import (
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/linux/rules"
)

// dnsPortName is the nftables table that leads port 53 of the gateway to the DNS server's socket.
const dnsPortName = "stellar-dns"

// The port is rewritten after all filters and before all connection tracking, which therefore see only port 53.
const dnsQueryPriority, dnsAnswerPriority = 300, -450

// RedirectDNS leads port 53 of the gateway to another port, which it returns, while a socket listens there. With its socket at
// that port, the DNS server keeps no program from listening at port 53 of all addresses. It is idempotent, and may come before
// Ensure. Without Config.DNS it removes the rules, and returns 0.
func (n *Network) RedirectDNS() (port uint16, err error) {
	if !n.cfg.DNS {
		return 0, n.filters.dnsPort.Remove()
	}
	if err := n.filters.dnsPort.Sync(dnsPortTable(n.cfg.Gateway), nil); err != nil {
		return 0, fmt.Errorf("nftables table %s: %w", dnsPortName, err)
	}
	return dnsrelay.Port, nil
}

// dnsPortTable rewrites each packet by itself. A server of an earlier release, which listens at port 53, goes on getting its queries.
// The NAT chains keep them from a container that Docker publishes at port 53.
func dnsPortTable(gateway netip.Addr) []rules.Table {
	to, from := rules.Destination.Is(gateway.AsSlice()...), rules.Source.Is(gateway.AsSlice()...)
	queries := []rules.Rule{rules.NewRule("other addresses", rules.Destination.Not(gateway.AsSlice()...), rules.Accept())}
	var answers, pin []rules.Rule
	for _, number := range []byte{unix.IPPROTO_UDP, unix.IPPROTO_TCP} {
		protocol := rules.Protocol.Is(number)
		public, own := slices.Concat(protocol, rules.DestPort.Is(port16(dnsPort)...)), slices.Concat(protocol, rules.DestPort.Is(port16(dnsrelay.Port)...))
		queries = append(queries,
			rules.NewRule("past the filters for port 53", own, rules.Drop()),
			rules.NewRule("queries", public, rules.SetDestPort(number, dnsrelay.Port), rules.HasSocket(), rules.Accept()),
			rules.NewRule("no socket", own, rules.SetDestPort(number, dnsPort)),
			rules.NewRule("other programs", public, rules.HasWildcardSocket(), rules.Drop()))
		answers = append(answers, rules.NewRule("answers", from, protocol, rules.SourcePort.Is(port16(dnsrelay.Port)...), rules.SetSourcePort(number, dnsPort)))
		pin = append(pin, rules.NewRule("not to published ports", to, public, rules.SendToAddr(gateway)))
	}
	return []rules.Table{{Family: rules.IPv4, IPv4Only: true, Chains: []rules.Chain{
		{Name: "queries", Type: rules.Filter, Hook: rules.Input, Priority: dnsQueryPriority, Rules: queries},
		{Name: "answers", Type: rules.Filter, Hook: rules.Output, Priority: dnsAnswerPriority, Rules: answers},
		{Name: chainFirst, Type: rules.NAT, Hook: rules.Prerouting, Priority: dnsPinPriority, Rules: pin},
		{Name: chainOutput, Type: rules.NAT, Hook: rules.Output, Priority: dnsPinPriority, Rules: pin},
	}}}
}
