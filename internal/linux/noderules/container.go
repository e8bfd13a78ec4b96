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

// ResolverTable returns a NAT table that redirects a container's DNS queries. Queries that the container sends to
// `resolver` go to `server` instead.
func ResolverTable(resolver, server netip.Addr) []rules.Table {
	chain := rules.Chain{Name: layout.Resolver, Type: rules.NAT, Hook: rules.Output, Priority: usualDNAT - 1}
	for _, protocol := range udpAndTCP {
		chain.Rules = append(chain.Rules, rule("Docker's DNS address", toAddr(resolver), toPort(protocol, dnsPort), rules.SendToAddr(server)))
	}
	return []rules.Table{{Family: rules.IPv4, Chains: []rules.Chain{chain}, IPv4Only: true}}
}

// ConnectedLink describes the second interface that a container gets when its Docker network is connected to Stellar.
// Such a container has two addresses. Its own programs know only the address from Docker (DockerAddr). Other machines
// know only the address from Stellar (Lease).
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
	// Reject datagrams to closed ports here, so that they leave no conntrack entry. requestChains decides whether to
	// translate a flow by looking at the server's socket, and conntrack keeps that decision for the whole flow. A
	// datagram that arrived before the server had bound its socket could therefore lock in the wrong decision.
	//
	// Only a flow's first packet needs this check. The chain has the type NAT because such chains see no later packets.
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

// requestChains returns the chains that make a server reachable even if it listens only on the Docker-assigned address.
// When a request arrives for the container's Stellar address (l.Lease), they change its destination to l.DockerAddr.
//
// If the server listens on l.Lease or on 0.0.0.0, the request is normally left alone, because translating it can do
// harm:
//   - A UDP server on 0.0.0.0 replies from l.Lease, so its replies would not match the translated flow.
//   - A VPN container's firewall expects the packets on this interface to be addressed to l.Lease.
func (l ConnectedLink) requestChains() []rules.Chain {
	if !l.DockerAddr.IsValid() {
		return nil
	}
	const chainTranslate, chainWildcard = "to-docker", "wildcard-udp"
	udp, toLease := rules.Protocol.Is(unix.IPPROTO_UDP), rules.Destination.Is(l.Lease.AsSlice()...)
	// A UDP server on 0.0.0.0 must receive a request at the address from which it will reply. If the client is outside
	// l.Routed, the reply takes the default route and gets the source l.DockerAddr. So translate the destination to
	// l.DockerAddr for those clients only.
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
		// When the container opens a TCP connection to its own Stellar address, always redirect it to l.DockerAddr. The
		// output hook cannot check which address the listening socket is bound to.
		{Name: "own-requests", Type: rules.NAT, Hook: rules.Output, Priority: afterContainerDNAT, Rules: []rules.Rule{
			rule("the container's own lease", toLease, rules.IsTCP(), rules.SendToAddr(l.DockerAddr)),
		}},
	}
}
