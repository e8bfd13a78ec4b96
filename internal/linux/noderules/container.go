package noderules

import (
	"fmt"
	"hash/crc32"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// This file has the tables that are written into a container's own network namespace.

const (
	// translatedLabel is the conntrack label of the connections that were translated from the lease to Docker's address.
	translatedLabel = 76
	// These priorities let the container's own NAT rules take precedence over Stellar's.
	afterContainerDNAT, afterContainerSNAT = usualDNAT + 1, usualSNAT + 1
)

// ResolverTable returns the table that sends a container's DNS queries for one address to another server.
func ResolverTable(resolver, server netip.Addr) []rules.Table {
	chain := rules.Chain{Name: layout.Resolver, Type: rules.NAT, Hook: rules.Output, Priority: usualDNAT - 1}
	for _, protocol := range udpAndTCP {
		chain.Rules = append(chain.Rules, rule("Docker's DNS address", toAddr(resolver), toPort(protocol, dnsPort), rules.SendToAddr(server)))
	}
	return []rules.Table{{Family: rules.IPv4, Chains: []rules.Chain{chain}, IPv4Only: true}}
}

// ConnectedLink describes Stellar's interface in a container of a connected Docker network. The container's programs
// know only DockerAddr, but other machines know only Lease.
type ConnectedLink struct {
	Ifname     string
	Lease      netip.Addr
	DockerAddr netip.Addr     // It is zero until Docker has given the container its address.
	Routed     []netip.Prefix // The destinations that an unbound socket reaches through this interface.
	ReplyMark  uint32         // The packet mark that routes a reply through this interface.
}

// Table returns the interface's nftables table.
func (l ConnectedLink) Table() []rules.Table {
	name, udp := rules.Name(l.Ifname), rules.Protocol.Is(unix.IPPROTO_UDP)
	// Translate the source of outgoing packets to the container's Stellar address (l.Lease). A program may bind to the
	// Docker-assigned address, but the host drops packets with that source on this interface.
	sources := rules.Chain{Name: "sources", Type: rules.NAT, Hook: rules.Postrouting, Priority: afterContainerSNAT, Rules: []rules.Rule{
		rule("other local addresses", rules.OutName.Is(name...), rules.Source.Not(l.Lease.AsSlice()...), rules.FromHost(), rules.SendAs(l.Lease)),
	}}
	// Conntrack applies the NAT decision for a flow's first packet to the whole flow. That decision may be wrong if the
	// server has not bound its socket yet. So reject datagrams to closed ports here, which leaves no conntrack entry.
	// The chain has the type NAT, so that only the first packet of a flow passes it.
	newDatagram := slices.Concat(udp, rules.InName.Is(name...), rules.ConnState.Has(rules.StateNew))
	closedPorts := rules.Chain{Name: "closed-ports", Type: rules.NAT, Hook: rules.Input, Priority: afterContainerSNAT, Rules: []rules.Rule{
		rule("open UDP ports", newDatagram, rules.HasAnySocket(), rules.Accept()),
		rule("closed UDP ports", newDatagram, rules.Refuse()),
	}}
	// Add a checksum of l to a rule's comment. Rules are compared only by their comments, so the checksum ensures that
	// the table is replaced when l changes.
	sources.Rules[0].Comment += fmt.Sprintf(" (%08x)", crc32.ChecksumIEEE(fmt.Append(nil, l.ReplyMark, l.Lease, l.DockerAddr, l.Routed)))
	return []rules.Table{{Family: rules.IPv4, IPv4Only: true, Chains: append(l.requestChains(), sources, closedPorts)}}
}

// requestChains returns the chains that DNAT requests from the lease to Docker's address, for servers that listen only
// there.
//
// A request is normally not translated if a socket listens on the lease or on 0.0.0.0. There are two reasons: a UDP
// server on 0.0.0.0 replies from the lease, and a VPN container's firewall expects the lease on this interface.
func (l ConnectedLink) requestChains() []rules.Chain {
	if !l.DockerAddr.IsValid() {
		return nil
	}
	const chainTranslate, chainWildcard = "to-docker", "wildcard-udp"
	udp, toLease := rules.Protocol.Is(unix.IPPROTO_UDP), rules.Destination.Is(l.Lease.AsSlice()...)
	// If a UDP server listens on 0.0.0.0, translate the requests from clients outside l.Routed. Replies to those
	// clients take the default route, so their source is the Docker-assigned address.
	var wildcard []rules.Rule
	for _, prefix := range l.Routed {
		wildcard = append(wildcard, rule("clients in "+prefix.String(), rules.Source.Within(prefix), rules.Accept()))
	}
	wildcard = append(wildcard, rule("other clients", rules.Goto(chainTranslate)))
	return []rules.Chain{
		{Name: layout.LinkRequests, Type: rules.NAT, Hook: rules.Prerouting, Priority: afterContainerDNAT, Rules: []rules.Rule{
			rule("other interfaces", rules.InName.Not(rules.Name(l.Ifname)...), rules.Accept()),
			rule("UDP servers on all addresses", toLease, udp, rules.HasWildcardSocket(), rules.Goto(chainWildcard)),
			rule("servers at the lease", rules.HasAnySocket(), rules.Accept()),
			rule("other TCP servers", toLease, rules.IsTCP(), rules.Goto(chainTranslate)),
			rule("other UDP servers", toLease, udp, rules.Goto(chainTranslate)),
		}},
		{Name: chainWildcard, Rules: wildcard},
		{Name: chainTranslate, Rules: []rules.Rule{
			rule("label", rules.SetLabel(translatedLabel)),
			rule("translate", rules.SendToAddr(l.DockerAddr)),
		}},
		{Name: "replies", Type: rules.Route, Hook: rules.Output, Rules: []rules.Rule{
			rule("translated connections", rules.Source.Is(l.DockerAddr.AsSlice()...), rules.HasLabel(translatedLabel), rules.SetMark(l.ReplyMark)),
		}},
		// The output hook cannot look up the server's socket, so it translates every TCP connection to the lease.
		{Name: "own-requests", Type: rules.NAT, Hook: rules.Output, Priority: afterContainerDNAT, Rules: []rules.Rule{
			rule("the container's own lease", toLease, rules.IsTCP(), rules.SendToAddr(l.DockerAddr)),
		}},
	}
}
