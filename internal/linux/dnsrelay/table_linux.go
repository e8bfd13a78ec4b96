package dnsrelay

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// Table is the name of the nftables table in a container's network namespace.
const Table = layout.DNSRelayTable

const (
	aliveSet, aliveTCPSet = "alive", "alive-tcp"

	// relayZone is the conntrack zone of the UDP queries that NAT sends to the relay.
	relayZone = layout.RelayZone

	// These are nftables chain priorities. For comparison, connection tracking runs at -200, Docker's DNAT at -100, and
	// Docker's SNAT at 100.
	beforeConntrack, beforeDNAT, beforeSNAT, afterFilters = -300, -101, 99, 300
)

// diversion is a method of sending a container's queries to the relay's port.
type diversion struct {
	// queries holds the rules that handle DNS queries. They are appended to the "output" chain.
	queries []rules.Rule
	// chains holds the other chains that the method needs. They make the relay's answers appear to come from port 53.
	// They redirect no queries by themselves, so they can stay installed during shutdown to deliver the last answers.
	chains []rules.Chain
}

// diversionFor chooses how to redirect queries to the relay. It uses stateless rewriting if the kernel permits that in
// the keeper's network namespace, and NAT otherwise.
func diversionFor(keeper *rules.Keeper) diversion {
	if keeper.CanRewrite() {
		return byRewriting()
	}
	return byNAT()
}

// byRewriting returns a diversion that rewrites the port in each packet. To a firewall inside the container, the
// packets look the same as with Docker's own NAT.
func byRewriting() diversion {
	return diversion{
		queries: slices.Concat(
			rules.DestPortRules("redirect TCP queries to Stellar while it sends heartbeats", tcpQuery(), unix.IPPROTO_TCP, Port),
			rules.DestPortRules("redirect UDP queries to Stellar while it sends heartbeats", udpQuery(), unix.IPPROTO_UDP, Port),
		),
		chains: []rules.Chain{{Name: "input", Type: rules.Filter, Hook: rules.Input, Priority: afterFilters, Rules: []rules.Rule{
			rules.NewRule("give UDP answers the source port 53", fromRelay(unix.IPPROTO_UDP), rules.SetSourcePort(unix.IPPROTO_UDP, dnsPort)),
			rules.NewRule("give TCP answers the source port 53", fromRelay(unix.IPPROTO_TCP), rules.SetSourcePort(unix.IPPROTO_TCP, dnsPort)),
		}}},
	}
}

// byNAT returns a diversion that uses NAT. It is needed in user namespaces, where newer kernels reject rules that
// rewrite packets.
//
// NAT picks a destination only once per connection, so a long-lived UDP socket could never switch DNS servers. To allow
// the switch, byNAT uses two conntrack zones, each with its own entry for the socket. While heartbeats arrive, queries
// use relayZone and go to the relay. Otherwise they use the default zone and go to Docker.
func byNAT() diversion {
	toRelay := rules.SendToAddrPort(netip.AddrPortFrom(address, Port))
	return diversion{
		queries: []rules.Rule{rules.NewRule("track UDP queries in Stellar's zone while it sends heartbeats", udpQuery(), rules.SetZone(relayZone))},
		chains: []rules.Chain{
			{Name: "answers", Type: rules.Filter, Hook: rules.Output, Priority: beforeConntrack + 1, Rules: []rules.Rule{
				rules.NewRule("track UDP answers in Stellar's zone", fromRelay(unix.IPPROTO_UDP), rules.SetZone(relayZone)),
			}},
			{Name: "translate", Type: rules.NAT, Hook: rules.Output, Priority: beforeDNAT, Rules: []rules.Rule{
				rules.NewRule("translate TCP queries to Stellar while it sends heartbeats", tcpQuery(), toRelay),
				rules.NewRule("translate the UDP queries in Stellar's zone", toPort(unix.IPPROTO_UDP, dnsPort), rules.InZone(relayZone), toRelay),
			}},
		},
	}
}

// table returns all rules for a container that uses Docker's DNS server.
func (d diversion) table() []rules.Table {
	heartbeat := toPort(unix.IPPROTO_UDP, Port)
	output := outputChain(slices.Concat([]rules.Rule{
		rules.NewRule("record Stellar's heartbeat for TCP", rules.Source.Is(TCPSource.AsSlice()...), heartbeat, rules.Refresh(aliveTCPSet, rules.Destination)),
		rules.NewRule("record Stellar's heartbeat and drop it", heartbeat, rules.SourcePort.Is(port(Port)...), rules.Refresh(aliveSet, rules.Destination), rules.Drop()),
	}, d.queries)...)
	return tableOf(append(d.chains, output), aliveSet, aliveTCPSet)
}

// answersOnly returns a table that diverts no new query, but still delivers the answers to earlier ones.
func (d diversion) answersOnly() []rules.Table { return tableOf(d.chains, aliveSet, aliveTCPSet) }

// table returns the failover rules for a container on Docker's default bridge. The rules also masquerade the redirected
// queries, because f.To is reached through a different interface than f.From.
func (f Failover) table() []rules.Table {
	failover := rules.Chain{Name: "failover", Type: rules.NAT, Hook: rules.Output, Priority: beforeDNAT}
	source := rules.Chain{Name: "source", Type: rules.NAT, Hook: rules.Postrouting, Priority: beforeSNAT}
	for _, protocol := range []byte{unix.IPPROTO_UDP, unix.IPPROTO_TCP} {
		query := toPort(protocol, dnsPort)
		failover.Rules = append(failover.Rules, rules.NewRule("translate queries to the fallback server while Stellar sends no heartbeat", rules.Destination.Is(f.From.AsSlice()...), query, rules.NotIn(aliveSet, rules.Destination), rules.SendToAddr(f.To)))
		source.Rules = append(source.Rules, rules.NewRule("masquerade queries to the fallback server", rules.Destination.Is(f.To.AsSlice()...), query, rules.ConnStatus.Has(rules.StatusTranslated), rules.Masquerade()))
	}
	output := outputChain(rules.NewRule("record Stellar's heartbeat and drop it", toPort(unix.IPPROTO_UDP, Port), rules.Refresh(aliveSet, rules.Constant(f.From)), rules.Drop()))
	return tableOf([]rules.Chain{failover, source, output}, aliveSet)
}

func tableOf(chains []rules.Chain, heartbeatSets ...string) []rules.Table {
	table := rules.Table{Family: rules.IPv4, IPv4Only: true, Chains: chains}
	for _, name := range heartbeatSets {
		table.Sets = append(table.Sets, rules.Set{Name: name, Key: []rules.Type{rules.IPv4Addr}, Timeout: Timeout})
	}
	return []rules.Table{table}
}

// outputChain applies rules to the packets for Docker's DNS address.
func outputChain(list ...rules.Rule) rules.Chain {
	others := rules.NewRule("accept packets that are not for Docker's DNS address", rules.Destination.Not(address.AsSlice()...), rules.Accept())
	return rules.Chain{Name: "output", Type: rules.Filter, Hook: rules.Output, Priority: beforeConntrack, Rules: slices.Insert(list, 0, others)}
}

// udpQuery matches the UDP queries that should go to the relay. The destination must be in aliveSet, whose entry
// expires when the relay stops sending heartbeats. The relay's own queries to Docker never match.
func udpQuery() rules.Expr {
	return slices.Concat(toPort(unix.IPPROTO_UDP, dnsPort), rules.SourcePort.Not(port(Port)...), rules.In(aliveSet, rules.Destination))
}

// tcpQuery is like udpQuery, but for TCP.
func tcpQuery() rules.Expr {
	return slices.Concat(toPort(unix.IPPROTO_TCP, dnsPort), rules.Source.Not(TCPSource.AsSlice()...), rules.In(aliveTCPSet, rules.Destination))
}

func fromRelay(protocol byte) rules.Expr {
	return slices.Concat(rules.Source.Is(address.AsSlice()...), rules.Protocol.Is(protocol), rules.SourcePort.Is(port(Port)...))
}

func toPort(protocol byte, number uint16) rules.Expr {
	return slices.Concat(rules.Protocol.Is(protocol), rules.DestPort.Is(port(number)...))
}

func port(number uint16) []byte { return binary.BigEndian.AppendUint16(nil, number) }
