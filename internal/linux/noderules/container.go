package noderules

import (
	"net/netip"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// ResolverTable returns a NAT table that redirects a container's DNS queries. Queries that the container sends to
// `resolver` go to `server` instead.
func ResolverTable(resolver, server netip.Addr) []rules.Table {
	chain := rules.Chain{Name: layout.Resolver, Type: rules.NAT, Hook: rules.Output, Priority: usualDNAT - 1}
	for _, protocol := range udpAndTCP {
		chain.Rules = append(chain.Rules, rule("send queries for Docker's DNS address to Stellar's server", toAddr(resolver), toPort(protocol, dnsPort), rules.SendToAddr(server)))
	}
	return []rules.Table{{Family: rules.IPv4, Chains: []rules.Chain{chain}, IPv4Only: true}}
}
