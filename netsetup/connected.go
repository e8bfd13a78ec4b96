package netsetup

import (
	"fmt"
	"hash/crc32"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/rules"
)

// In a connected Docker network, a container has Docker's interface with the address DOCKER, and Stellar's interface
// with the address LEASE. Its programs were set up for DOCKER alone, but other machines know only LEASE. This file
// describes the routes and rules inside the container that hide that difference:
//
//	main table: PREFIX via GATEWAY metric 4095
//	            PREFIX dev stellar0 metric 4096
//	rule 31999: fwmark MARK lookup 1000+IFINDEX
//	rule 32768: from DOCKER lookup 1000+IFINDEX
//	table ip stellar-link-stellar0
const (
	// translatedLabel is the conntrack label of the connections that were translated from LEASE to DOCKER.
	translatedLabel = 76
	// replyMarkBase plus the interface's index is the packet mark for the replies of those connections.
	replyMarkBase = 0x91000000

	replyMarkPriority = sourceRulePriority - 1
	// lastResortPriority comes after the kernel's own rules, so that the rule applies only if no other route exists.
	lastResortPriority = 32768

	// connectedRouteMetric makes the route through the gateway win over the on-link route, which has subnetMetric.
	connectedRouteMetric = subnetMetric - 1

	// The container's own NAT rules take precedence over Stellar's.
	afterContainerDNAT, afterContainerSNAT = -99, 101
)

// connectedRoutes returns the routes that an interface of a connected network has in the container's main table.
//
// A VPN container reads the on-link routes of that table, and lets only their prefixes past its firewall. The host
// answers no ARP requests, so a second route with a lower metric sends the packets to the gateway.
func connectedRoutes(n nodeState, r routing) (routes []containerRoute) {
	if !r.onLink {
		return nil
	}
	for _, prefix := range n.networks.prefixesOf(r.network.Prefix) {
		routes = append(routes,
			containerRoute{dst: prefix, via: r.network.gateway, metric: connectedRouteMetric, table: unix.RT_TABLE_MAIN},
			containerRoute{dst: prefix, metric: subnetMetric, table: unix.RT_TABLE_MAIN})
	}
	return routes
}

// translation describes the address translation inside a container, for one interface of a connected network.
type translation struct {
	ifname string
	index  int
	lease  netip.Addr
	docker netip.Addr     // invalid until Docker has given the container its address
	routed []netip.Prefix // the destinations that an unbound socket reaches through this interface
}

func (t translation) replyMark() uint32 { return uint32(replyMarkBase + t.index) }

// policyRules returns the routing rules for the replies of translated connections. The kernel must find some route
// for a reply before nftables can mark it. The second rule provides that route in a container without a default route.
func (t translation) policyRules() []nlx.PolicyRule {
	if !t.docker.IsValid() {
		return nil
	}
	return []nlx.PolicyRule{
		{Priority: replyMarkPriority, Protocol: protocol, Lookup: true, Table: sourceTable(t.index), Mark: t.replyMark(), Mask: ^uint32(0)},
		{Priority: lastResortPriority, Protocol: protocol, Lookup: true, Table: sourceTable(t.index), Src: single(t.docker)},
	}
}

// table returns the interface's nftables table.
func (t translation) table() []rules.Table {
	name, udp := rules.Name(t.ifname), rules.Protocol.Is(unix.IPPROTO_UDP)
	// A client may bind Docker's address, but the host admits only the lease as a source on this interface.
	sources := rules.Chain{Name: "sources", Type: rules.NAT, Hook: rules.Postrouting, Priority: afterContainerSNAT, Rules: []rules.Rule{
		rules.NewRule("other local addresses", rules.OutName.Is(name...), rules.Source.Not(t.lease.AsSlice()...), rules.FromHost(), rules.SendAs(t.lease)),
	}}
	// Conntrack applies the NAT decision for a flow's first packet to the whole flow. That decision may be wrong if the
	// server has not bound its socket yet. So reject datagrams to closed ports here, which leaves no conntrack entry.
	newDatagram := slices.Concat(udp, rules.InName.Is(name...), rules.ConnState.Has(rules.StateNew))
	closedPorts := rules.Chain{Name: "closed-ports", Type: rules.Filter, Hook: rules.Input, Priority: 1, Rules: []rules.Rule{
		rules.NewRule("open UDP ports", newDatagram, rules.HasAnySocket(), rules.Accept()),
		rules.NewRule("closed UDP ports", newDatagram, rules.Refuse()),
	}}
	// Rules are compared by their comments. With this checksum in a comment, any change of t replaces the table.
	sources.Rules[0].Comment += fmt.Sprintf(" (%08x)", crc32.ChecksumIEEE(fmt.Append(nil, t.index, t.lease, t.docker, t.routed)))
	return []rules.Table{{Family: rules.IPv4, IPv4Only: true, Chains: append(t.requestChains(), sources, closedPorts)}}
}

// requestChains returns the chains that DNAT requests from the lease to Docker's address, for servers that listen only
// there.
//
// A request is normally not translated if a socket listens on the lease or on 0.0.0.0. There are two reasons: a UDP
// server on 0.0.0.0 replies from the lease, and a VPN container's firewall expects the lease on this interface.
func (t translation) requestChains() []rules.Chain {
	if !t.docker.IsValid() {
		return nil
	}
	const chainTranslate, chainWildcard = "to-docker", "wildcard-udp"
	udp, toLease := rules.Protocol.Is(unix.IPPROTO_UDP), rules.Destination.Is(t.lease.AsSlice()...)
	// A UDP server on all addresses answers a client outside t.routed by the default route, and so from Docker's
	// address. That client's requests must be translated after all.
	var wildcard []rules.Rule
	for _, prefix := range t.routed {
		wildcard = append(wildcard, rules.NewRule("clients in "+prefix.String(), rules.Source.Within(prefix), rules.Accept()))
	}
	wildcard = append(wildcard, rules.NewRule("other clients", rules.Goto(chainTranslate)))
	return []rules.Chain{
		{Name: dockerstate.TranslationChain, Type: rules.NAT, Hook: rules.Prerouting, Priority: afterContainerDNAT, Rules: []rules.Rule{
			rules.NewRule("other interfaces", rules.InName.Not(rules.Name(t.ifname)...), rules.Accept()),
			rules.NewRule("UDP servers on all addresses", toLease, udp, rules.HasWildcardSocket(), rules.Goto(chainWildcard)),
			rules.NewRule("servers at the lease", rules.HasAnySocket(), rules.Accept()),
			rules.NewRule("other TCP servers", toLease, rules.IsTCP(), rules.Goto(chainTranslate)),
			rules.NewRule("other UDP servers", toLease, udp, rules.Goto(chainTranslate)),
		}},
		{Name: chainWildcard, Rules: wildcard},
		{Name: chainTranslate, Rules: []rules.Rule{
			rules.NewRule("label", rules.SetLabel(translatedLabel)),
			rules.NewRule("translate", rules.SendToAddr(t.docker)),
		}},
		{Name: "replies", Type: rules.Route, Hook: rules.Output, Rules: []rules.Rule{
			rules.NewRule("translated connections", rules.Source.Is(t.docker.AsSlice()...), rules.HasLabel(translatedLabel), rules.SetMark(t.replyMark())),
		}},
		// The output hook cannot look up the server's socket, so it translates every TCP connection to the lease.
		{Name: "own-requests", Type: rules.NAT, Hook: rules.Output, Priority: afterContainerDNAT, Rules: []rules.Rule{
			rules.NewRule("the container's own lease", toLease, rules.IsTCP(), rules.SendToAddr(t.docker)),
		}},
	}
}
