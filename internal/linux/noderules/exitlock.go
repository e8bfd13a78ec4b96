package noderules

import (
	"slices"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// This file builds the rules for a node whose networks have an exit; see package exitroute. exitnode.go has the rules
// for the exit node.

// ExitTables returns the tables named layout.ExitTable, and the elements of their sets. It is pure.
//
// The tables are separate from layout.Table, because the agent must write them before it knows its subnet, and because
// they must refuse Docker's IPv6 while Stellar's IPv6 is off.
func ExitTables(s exitroute.Spec, hasIPv6 bool) ([]rules.Table, rules.Elements) {
	elements := rules.Elements{}
	tables := []rules.Table{exitLock{s, newTable(rules.IPv4, elements)}.build()}
	if hasIPv6 {
		s.Blocked = exitroute.Sources{
			Bridges:  slices.Concat(s.Blocked.Bridges, s.Routed.Bridges),
			Prefixes: slices.Concat(s.Blocked.Prefixes, s.Routed.Prefixes),
		}
		s.Routed = exitroute.Sources{}
		tables = append(tables, exitLock{s, newTable(rules.IPv6, elements)}.build())
	}
	return tables, elements
}

// exitLock builds the table of one IP version.
type exitLock struct {
	exitroute.Spec
	table *table
}

func (l exitLock) build() rules.Table {
	l.table.filter(layout.BeforeDNAT, rules.Prerouting, beforeDNAT-1, l.checkSharedBridges())
	// These chains run after the chains of layout.Table, whose rules set and remove the marks of forwarded ports.
	l.table.filter(layout.Prerouting, rules.Prerouting, afterDNAT+1,
		l.dispatch(l.Blocked, l.arrivingBlockedChain),
		l.dispatch(l.Routed, l.arrivingRoutedChain),
		l.markInboundRequests())
	l.table.filter(layout.Forward, rules.Forward, beforeConntrack+1,
		l.dispatch(l.Blocked, l.blockedChain),
		l.dispatch(l.Routed, l.routedChain),
		oneRule("remove the mark of inbound requests", rules.MarkIs(exitroute.BypassMark), request(), rules.SetMark(0)),
		l.checkUnseenBridges())
	if l.table.family == rules.IPv4 && l.Transit.IsValid() {
		// An ICMP error about a reply, such as "time exceeded", would leave by an uplink and reveal this node's address.
		l.table.filter(layout.Output, rules.Output, withIptables,
			oneRule("drop the host's ICMP errors to the internet", viaExit(), request(), rules.Drop()))
		l.table.filter(layout.BeforeSNAT, rules.Postrouting, beforeSNAT,
			oneRule("clamp the MSS to the tunnel", viaExit(), rules.ClampMSS()))
		l.table.nat(layout.SourceNAT, rules.Postrouting, firstSNAT-1,
			oneRule("translate the source to the transit address", viaExit(), rules.SendAs(l.Transit)))
	}
	return l.table.finish()
}

// viaExit matches the connections that this node sends to its exit node.
func viaExit() rules.Expr { return rules.HasLabel(exitroute.Label) }

// dispatch returns rules that send the packets of the sources to a chain. It declares the chain only if a rule needs it.
func (l exitLock) dispatch(sources exitroute.Sources, chain func() string) (list []rules.Rule) {
	for _, p := range sources.Prefixes {
		if rules.FamilyOf(p.Addr()) == l.table.family {
			list = append(list, rule("check packets from "+p.String(), rules.Source.Within(p), rules.Goto(chain())))
		}
	}
	for _, name := range sources.Bridges {
		list = append(list, rule("check packets from "+name, in(name), rules.Goto(chain())))
	}
	return list
}

// acceptLocal returns rules that end the hook's checks if the given address of a packet is not on the internet.
func (l exitLock) acceptLocal(chain string, addr rules.Value) []rules.Rule {
	var list []rules.Rule
	for _, p := range l.Local {
		if rules.FamilyOf(p.Addr()) == l.table.family {
			list = append(list, rule("accept "+p.String(), addr.Within(p), rules.Accept()))
		}
	}
	return oneRule("accept traffic that stays off the internet", rules.Jump(l.table.chain(chain, list...)))
}

func (l exitLock) acceptLocalDestinations() []rules.Rule {
	return l.acceptLocal("local-destinations", rules.Destination)
}

// markReplies returns rules that let the replies to inbound connections bypass the exit, so that published ports keep
// working. The replies of forwarded ports get their mark in layout.Table, and must not reach an uplink without that table.
func markReplies() []rules.Rule {
	return oneRule("route replies to inbound connections as usual",
		reply(), rules.LacksLabel(publish.TargetLabel), rules.SetMarkBit(exitroute.BypassMark, true), rules.Accept())
}

// markInboundRequests marks the internet's requests to containers. The reverse path filter looks up the route of a
// request's reply, and that route would otherwise lead into the tunnel.
func (l exitLock) markInboundRequests() []rules.Rule {
	mark := rules.Goto(l.table.chain("inbound", append(l.acceptLocal("local-sources", rules.Source),
		rule("mark the request for the reverse path filter", rules.NotToHost(), rules.SetMark(exitroute.BypassMark)))...))
	unmarkedRequest := slices.Concat(request(), rules.MarkIs(0))
	list := oneRule("check requests to published ports", translated(), unmarkedRequest, mark)
	for _, p := range slices.Concat(l.Blocked.Prefixes, l.Routed.Prefixes) {
		if rules.FamilyOf(p.Addr()) == l.table.family {
			list = append(list, rule("check requests to "+p.String(), rules.Destination.Within(p), unmarkedRequest, mark))
		}
	}
	return list
}

func (l exitLock) arrivingRoutedChain() string {
	const syn = 2
	notSYN := slices.Concat(rules.IsTCP(), rules.TCPFlags.And([]byte{syn}, nil).Is(0))
	return l.table.chain("arriving-routed", slices.Concat(
		oneRule("accept connections that use the exit", viaExit(), rules.Accept()),
		l.acceptLocalDestinations(),
		markReplies(),
		oneRule("reset TCP connections that began without the exit", notSYN, request(), rules.Count(), rules.Reset()))...)
}

// arrivingBlockedChain rejects requests before the route lookup, whose "no route" error makes a client retry or hang.
func (l exitLock) arrivingBlockedChain() string {
	return l.table.chain("arriving-blocked", slices.Concat(
		l.acceptLocalDestinations(),
		markReplies(),
		oneRule("reset TCP to the internet", rules.IsTCP(), request(), rules.Count(), rules.Reset()),
		oneRule("reject other requests to the internet", request(), rules.Count(), rules.Refuse()))...)
}

func acceptReplies() []rules.Rule {
	return oneRule("accept replies to inbound connections", reply(), rules.SetMarkBit(exitroute.BypassMark, false), rules.Accept())
}

// routedChain labels a connection only at its first packet, because only that packet passes the source translation.
func (l exitLock) routedChain() string {
	firstPacket := rules.ConnStatus.Lacks(rules.StatusConfirmed)
	return l.table.chain("routed", slices.Concat(
		oneRule("accept connections that use the exit", viaExit(), out(l.Tunnel), rules.Accept()),
		l.acceptLocalDestinations(),
		acceptReplies(),
		oneRule("label new connections into the tunnel", firstPacket, out(l.Tunnel), rules.SetLabel(exitroute.Label), rules.Accept()),
		oneRule("drop packets that would bypass the exit", deny()))...)
}

func (l exitLock) blockedChain() string {
	return l.table.chain("blocked", slices.Concat(
		l.acceptLocalDestinations(),
		acceptReplies(),
		oneRule("drop packets to the internet", deny()))...)
}

// checkUnseenBridges keeps Docker's new bridges off the internet until the agent has identified their networks. The
// rules drop rather than reject, so that a connection that starts in that short time succeeds when it retries.
func (l exitLock) checkUnseenBridges() []rules.Rule {
	set := "direct-bridges"
	if l.table.family == rules.IPv6 {
		set = rules.IPv6Set(set)
	}
	unseen := slices.Concat(rules.InName.HasPrefix(DockerBridgePrefix), rules.NotIn(l.table.interfaceSet(set, l.DirectBridges), rules.InName))
	return oneRule("check packets from bridges that the agent has not identified", unseen, rules.Goto(l.table.chain("unseen", slices.Concat(
		l.acceptLocalDestinations(),
		oneRule("accept replies to inbound connections", reply(), rules.Accept()),
		oneRule("drop packets to the internet until the agent identifies the bridge", deny()))...)))
}
