package noderules

import (
	"fmt"
	"hash/crc32"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// This file builds the rules for containers that are in other networks besides a network with an exit; see guest.go in
// package exitroute.

// GuestExitTables returns the tables named layout.GuestExitTable, which belong in a container. It is pure.
func GuestExitTables(lock exitroute.GuestLock, hasIPv6 bool) []rules.Table {
	// Postrouting is the only hook that sees the final interface and the final source address.
	ipv4 := newTable(rules.IPv4, nil)
	ipv4.filter(layout.Postrouting, rules.Postrouting, afterSNAT,
		acceptOffInternet(lock, ipv4),
		acceptViaExit(lock, ipv4),
		oneRule("drop packets that would bypass the exit", deny()))
	if !hasIPv6 {
		return []rules.Table{ipv4.finish()}
	}
	// A refusal lets a client try IPv4 at once. The kernel cannot refuse a packet in postrouting.
	ipv6 := newTable(rules.IPv6, nil)
	check := oneRule("check packets that leave the container", rules.Goto(ipv6.chain("leaving", slices.Concat(
		acceptOffInternet(lock, ipv6),
		oneRule("reset TCP to the internet", rules.IsTCP(), rules.Count(), rules.Reset()),
		oneRule("reject other packets to the internet", rules.Count(), rules.Refuse()))...)))
	ipv6.filter(layout.Output, rules.Output, afterFilters, check)
	ipv6.filter(layout.Forward, rules.Forward, afterFilters, check)
	return []rules.Table{ipv4.finish(), ipv6.finish()}
}

// acceptOffInternet returns the rules for a container's packets that need no exit.
func acceptOffInternet(lock exitroute.GuestLock, t *table) []rules.Rule {
	// Rules are compared only by their comments. The checksum ensures that the table is replaced when the lock changes.
	list := []rules.Rule{
		rule(fmt.Sprintf("accept packets to the container itself (%08x)", crc32.ChecksumIEEE(fmt.Append(nil, lock))), rules.ToLinkType(unix.ARPHRD_LOOPBACK), rules.Accept()),
		rule("accept replies to inbound connections", reply(), rules.Accept()),
		rule("accept packets into a VPN", rules.ToLinkType(unix.ARPHRD_NONE), rules.Accept()),
	}
	for _, name := range lock.VPNs {
		list = append(list, rule("accept packets into a VPN's device", out(name), rules.Accept()))
	}
	return append(list, exitLock{exitroute.Spec{Local: lock.Local}, t}.acceptLocalDestinations()...)
}

// acceptViaExit returns the rules for a container's packets that the host's locks will match.
func acceptViaExit(lock exitroute.GuestLock, t *table) (list []rules.Rule) {
	for _, gateway := range lock.Gateways {
		list = append(list, rule("accept packets via "+gateway.String(), rules.ViaGateway(gateway), rules.Accept()))
	}
	var sources []rules.Rule
	for _, addr := range lock.Sources {
		sources = append(sources, rule("accept packets from "+addr.String(), fromAddr(addr), rules.Accept()))
	}
	for _, path := range lock.Paths {
		toHost := out(path.Interface)
		if path.Gateway.IsValid() {
			toHost = slices.Concat(toHost, rules.ViaGateway(path.Gateway))
		}
		list = append(list, rule("check the source of packets to the host", toHost, rules.Jump(t.chain("sources", sources...))))
	}
	return list
}

// ExitPortsTable returns the bridge table named layout.ExitTable, and the elements of its set. It is pure.
//
// Only bridge rules can see a packet's bridge port, and only IP rules can use conntrack. So this table marks the packets
// of the known ports for checkSharedBridges.
func ExitPortsTable(s exitroute.Spec) ([]rules.Table, rules.Elements) {
	elements := rules.Elements{}
	t := newTable(rules.Bridge, elements)
	t.filter(layout.Prerouting, rules.Prerouting, beforeConntrack,
		oneRule("mark packets of identified containers", rules.In(t.interfaceSet("known-ports", s.KnownPorts), rules.InName), rules.SetMarkBit(layout.KnownPortMark, true)))
	return []rules.Table{t.finish()}, elements
}

// checkSharedBridges keeps a new container on a shared bridge off the internet until the agent has identified the
// container. Like checkUnseenBridges, it drops rather than rejects.
func (l exitLock) checkSharedBridges() (list []rules.Rule) {
	for _, name := range l.SharedBridges {
		unknownPort := l.table.chain("unknown-port", slices.Concat(
			l.acceptLocalDestinations(),
			oneRule("accept replies to inbound connections", reply(), rules.Accept()),
			oneRule("drop packets to the internet until the agent identifies the container", deny()))...)
		list = append(list, rule("check the bridge port of packets from "+name, in(name), rules.Goto(l.table.chain("shared-bridge",
			rule("check packets of unidentified containers", rules.LacksMarkBit(layout.KnownPortMark), rules.Goto(unknownPort)),
			rule("remove the mark of identified containers", rules.SetMarkBit(layout.KnownPortMark, false))))))
	}
	return list
}
