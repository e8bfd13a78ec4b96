package noderules

import (
	"fmt"
	"hash/crc32"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// This file has the table that is written into the network namespace of a container in a connected Docker network.

const (
	// These priorities let the container's own NAT rules take precedence over Stellar's.
	afterContainerDNAT, afterContainerSNAT = usualDNAT + 1, usualSNAT + 1
	// containerRaw is the priority of iptables' table raw, which precedes connection tracking.
	containerRaw = -300

	chainToDocker, chainToLease, chainFromLease = "to-docker", "to-lease", "from-lease"

	// refusedPortsSet holds the TCP ports at which the container has called its Docker address and found no server.
	refusedPortsSet     = "refused-ports"
	refusedPortsTimeout = 10 * time.Minute
)

// ConnectedLink describes the second interface that a container gets when its Docker network is connected to Stellar.
// Such a container has two addresses, and a program may bind either. Local neighbours and published ports know only the
// address from Docker. Other machines know only the address from Stellar (Lease).
type ConnectedLink struct {
	Ifname string
	Lease  netip.Addr
	// Docker is the container's Docker address, with the length of its subnet. It is zero until Docker has saved it.
	Docker netip.Prefix
	Routed []netip.Prefix // The destinations that an unbound socket reaches through this interface.
	// StellarMark and DockerMark are the packet marks that route a packet through this interface, and through Docker's.
	StellarMark, DockerMark uint32

	// NoSockets and NoZones leave out the rules that need nftables' socket expression, and conntrack zones.
	NoSockets, NoZones bool
}

// Table returns the interface's nftables table.
func (l ConnectedLink) Table() []rules.Table {
	table := rules.Table{Family: rules.IPv4, IPv4Only: true, Chains: []rules.Chain{l.sourceChain()}}
	if l.Docker.IsValid() {
		table.Chains = append(table.Chains, l.routingChains()...)
	}
	if l.NoSockets {
		return []rules.Table{table}
	}
	table.Chains = append(table.Chains, l.closedPortsChain())
	if !l.Docker.IsValid() {
		return []rules.Table{table}
	}
	table.Chains = append(table.Chains, l.requestChains()...)
	if !l.NoZones {
		table.Sets = []rules.Set{{Name: refusedPortsSet, Key: []rules.Type{rules.Port}, Timeout: refusedPortsTimeout}}
		table.Chains = append(table.Chains, l.loopbackChains()...)
	}
	return []rules.Table{table}
}

func isUDP() rules.Expr { return rules.Protocol.Is(unix.IPPROTO_UDP) }

// sourceChain gives an outgoing connection the address of the interface by which it leaves, whichever address the
// client has bound. The host drops packets with any other source on Stellar's interface.
func (l ConnectedLink) sourceChain() rules.Chain {
	// Rules are compared only by their comments. The checksum therefore ensures that the table is replaced when l changes.
	comment := fmt.Sprintf("use the lease as the source on Stellar's interface (%08x)", crc32.ChecksumIEEE(fmt.Append(nil, l)))
	list := oneRule(comment, out(l.Ifname), rules.Source.Not(l.Lease.AsSlice()...), rules.FromHost(), rules.SendAs(l.Lease))
	if l.Docker.IsValid() {
		list = append(list, rule("use Docker's address as the source outside the cluster", fromAddr(l.Lease), rules.HasLabel(layout.ViaDockerLabel), rules.Masquerade()))
	}
	return rules.Chain{Name: "sources", Type: rules.NAT, Hook: rules.Postrouting, Priority: afterContainerSNAT, Rules: list}
}

// routingChains returns the chains that mark the packets of translated connections. Without a mark, a packet would leave
// by the interface that has its socket's address.
func (l ConnectedLink) routingChains() []rules.Chain {
	docker := l.Docker.Addr()
	// Stellar's interface leads only to l.Routed. So a client that has bound the lease needs Docker's interface for its
	// neighbours, its host and the internet.
	viaDocker := slices.Concat(rules.SetLabel(layout.ViaDockerLabel), rules.Return())
	fromLease := oneRule("label connections to neighbours", rules.Destination.Within(l.Docker.Masked()), viaDocker)
	for _, prefix := range l.Routed {
		fromLease = append(fromLease, rule("skip connections to "+prefix.String(), rules.Destination.Within(prefix), rules.Return()))
	}
	return []rules.Chain{
		{Name: chainFromLease, Rules: append(fromLease, rule("label all other connections", viaDocker))},
		{Name: "departures", Type: rules.Route, Hook: rules.Output, Rules: []rules.Rule{
			rule("check new connections from the lease", fromAddr(l.Lease), rules.ConnState.Has(rules.StateNew), rules.NotToHost(), rules.Jump(chainFromLease)),
			rule("route translated connections through Stellar's interface", fromAddr(docker), rules.HasLabel(layout.ViaStellarLabel), rules.SetMark(l.StellarMark)),
			rule("route translated connections through Docker's interface", fromAddr(l.Lease), rules.HasLabel(layout.ViaDockerLabel), rules.SetMark(l.DockerMark)),
		}},
		// A strict rp_filter on Docker's interface looks up the route of the reply, and needs the same mark to find it.
		{Name: "arrivals", Type: rules.Filter, Hook: rules.Prerouting, Rules: []rules.Rule{
			rule("mark translated connections for the reverse path filter", toAddr(l.Lease), rules.HasLabel(layout.ViaDockerLabel), rules.SetMark(l.DockerMark)),
		}},
	}
}

// closedPortsChain rejects datagrams to closed ports, so that they leave no conntrack entry. requestChains decides
// whether to translate a flow by looking at the server's socket, and conntrack keeps that decision for the whole flow. A
// datagram that arrived before the server had bound its socket could therefore lock in the wrong decision.
//
// Only a flow's first packet needs this check. The chain has the type NAT because such chains see no later packets.
func (l ConnectedLink) closedPortsChain() rules.Chain {
	list := oneRule("accept packets to open ports", rules.HasAnySocket(), rules.Accept())
	newDatagram := slices.Concat(isUDP(), rules.ConnState.Has(rules.StateNew))
	if l.Docker.IsValid() {
		for _, addr := range []netip.Addr{l.Lease, l.Docker.Addr()} {
			list = append(list, rule("reject datagrams to closed ports of "+addr.String(), toAddr(addr), newDatagram, rules.Refuse()))
		}
	} else { // Any of the container's addresses may turn out to be Docker's.
		list = append(list, rule("reject datagrams to closed ports", newDatagram, rules.ToHost(), rules.Refuse()))
	}
	return rules.Chain{Name: "closed-ports", Type: rules.NAT, Hook: rules.Input, Priority: afterContainerSNAT, Rules: list}
}

// requestChains returns the chains that make a server reachable at both addresses. A request for one address is
// translated to the other if no socket accepts it.
//
// A request that a socket accepts is normally left alone, because translating it can do harm:
//   - A UDP server on 0.0.0.0 replies from the address of the interface, so its replies would not match the translated
//     flow.
//   - A VPN container's firewall expects the packets on an interface to have that interface's address.
func (l ConnectedLink) requestChains() []rules.Chain {
	const chainAtLease, chainAtDocker, chainWildcard = "at-lease", "at-docker", "wildcard-udp"
	docker := l.Docker.Addr()
	// A UDP server on 0.0.0.0 must receive a request at the address from which it will reply. If the client is outside
	// l.Routed, the reply takes the default route and gets Docker's address as its source. So translate the destination
	// for those clients only.
	wildcard := oneRule("translate requests from the container's Docker address", fromAddr(docker), rules.Goto(chainToDocker))
	for _, prefix := range l.Routed {
		wildcard = append(wildcard, rule("accept clients in "+prefix.String(), rules.Source.Within(prefix), rules.Accept()))
	}
	wildcard = append(wildcard, rule("translate the requests of other clients", rules.Goto(chainToDocker)))
	return []rules.Chain{
		{Name: layout.LinkRequests, Type: rules.NAT, Hook: rules.Prerouting, Priority: afterContainerDNAT, Rules: []rules.Rule{
			rule("check requests to the lease", toAddr(l.Lease), in(l.Ifname), rules.Goto(chainAtLease)),
			rule("check the container's requests to its own lease", toAddr(l.Lease), in("lo"), rules.Goto(chainAtLease)),
			rule("check requests to Docker's address", toAddr(docker), notIn(l.Ifname), rules.Goto(chainAtDocker)),
		}},
		{Name: chainAtLease, Rules: slices.Concat(
			oneRule("check datagrams for a server on all addresses", isUDP(), rules.HasWildcardSocket(), rules.Goto(chainWildcard)),
			withoutServer(chainToDocker))},
		{Name: chainAtDocker, Rules: slices.Concat(
			oneRule("translate datagrams for a server that will reply from the lease", fromAddr(l.Lease), isUDP(), rules.HasWildcardSocket(), rules.Goto(chainToLease)),
			withoutServer(chainToLease))},
		{Name: chainWildcard, Rules: wildcard},
		{Name: chainToDocker, Rules: []rules.Rule{
			rule("label connections through Stellar's interface", rules.SetLabel(layout.ViaStellarLabel)),
			rule("translate the destination to Docker's address", rules.SendToAddr(docker)),
		}},
		{Name: chainToLease, Rules: []rules.Rule{
			rule("label connections through Docker's interface", rules.SetLabel(layout.ViaDockerLabel)),
			rule("translate the destination to the lease", rules.SendToAddr(l.Lease)),
		}},
	}
}

// withoutServer returns rules that pass a TCP or UDP request to a chain, unless a socket accepts the request.
func withoutServer(chain string) []rules.Rule {
	return []rules.Rule{
		rule("accept requests for which a server listens at this address", rules.HasAnySocket(), rules.Accept()),
		rule("try the other address for TCP", rules.IsTCP(), rules.Goto(chain)),
		rule("try the other address for UDP", isUDP(), rules.Goto(chain)),
	}
}

// loopbackChains returns the chains that pass the container's requests to itself, and those of its sidecars, through
// requestChains.
//
// NAT normally fixes the destination of such a request in the output hook, where no rule can see the server's socket. So
// the request is left untracked there. When it arrives on lo, assigning the default zone makes it trackable again.
//
// Such a request misses the container's own NAT rules in the output hook. To preserve those rules, TCP to Docker's
// address takes this path only at a port that has refused a connection. That first refusal is dropped, so the client
// repeats its SYN after a second.
func (l ConnectedLink) loopbackChains() []rules.Chain {
	const syn, rst, ack = 0x02, 0x04, 0x10
	docker := l.Docker.Addr()
	isSYN := slices.Concat(rules.IsTCP(), rules.TCPFlags.And([]byte{syn | ack}, nil).Is(syn))
	sequenceNumber := rules.TransportHeader(4, 4)
	refusesSYN := slices.Concat(rules.IsTCP(), rules.TCPFlags.Is(rst|ack), sequenceNumber.Is(0, 0, 0, 0))
	atRefusedPort := slices.Concat(rules.In(refusedPortsSet, rules.DestPort), rules.Refresh(refusedPortsSet, rules.DestPort))
	atNewPort := slices.Concat(rules.NotIn(refusedPortsSet, rules.SourcePort), rules.Refresh(refusedPortsSet, rules.SourcePort))
	untranslated := rules.ConnStatus.Lacks(rules.StatusTranslated)
	untracked := rules.ConnState.Has(rules.StateUntracked)
	return []rules.Chain{
		{Name: "own-requests", Type: rules.Filter, Hook: rules.Output, Priority: containerRaw, Rules: []rules.Rule{
			rule("accept packets from loopback addresses, such as Docker's DNS answers", rules.Source.Within(loopback), rules.Accept()),
			rule("postpone the tracking of TCP to the lease", toAddr(l.Lease), isSYN, rules.Untrack()),
			rule("postpone the tracking of UDP to the lease", toAddr(l.Lease), isUDP(), rules.Untrack()),
			rule("postpone the tracking of TCP to refused ports of Docker's address", toAddr(docker), isSYN, atRefusedPort, rules.Untrack()),
			rule("postpone the tracking of UDP to Docker's address", toAddr(docker), isUDP(), rules.Untrack()),
		}},
		{Name: "own-arrivals", Type: rules.Filter, Hook: rules.Prerouting, Priority: containerRaw, Rules: []rules.Rule{
			rule("track the container's requests to its lease again", toAddr(l.Lease), untracked, in("lo"), rules.SetZone(0)),
			rule("track the container's requests to its Docker address again", toAddr(docker), untracked, in("lo"), rules.SetZone(0)),
			rule("record a port's first refusal and drop it, so that the client retries", fromAddr(docker), in("lo"), refusesSYN, untranslated, atNewPort, rules.Drop()),
		}},
	}
}
