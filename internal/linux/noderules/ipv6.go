package noderules

import (
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// Package rules generates an IPv6 counterpart for each rule. This file has the additional rules that only IPv6 needs.

func (b *builder) dropPlainIPv6In() []rules.Rule {
	return dropPlainIPv6(slices.Concat(notFromContainers(), notIn("lo"), notIn(b.Tunnel)))
}

func (b *builder) dropPlainIPv6Out() []rules.Rule { return dropPlainIPv6(b.toUplink()) }

func (b *builder) toUplink() rules.Expr {
	return slices.Concat(notToContainers(), notOut("lo"), notOut(b.Tunnel))
}

// dropPlainIPv6 returns rules that drop packets on an uplink if either address is in the cluster's IPv6 prefix.
//
// Valid traffic never shows that prefix on an uplink. Traffic between nodes uses the tunnel. Masqueraded connections
// and published ports use the host's addresses on the wire. The rules see those host addresses, because they run before
// NAT on the way in and after NAT on the way out.
func dropPlainIPv6(uplink rules.Expr) []rules.Rule {
	v6, prefix := rules.Only(rules.IPv6), anyAddress // Package rules maps 0.0.0.0/0 to the cluster's IPv6 prefix.
	return []rules.Rule{
		rule("drop packets from the cluster's prefix on uplinks", v6, rules.Source.Within(prefix), uplink, deny()),
		rule("drop packets to the cluster's prefix on uplinks", v6, rules.Destination.Within(prefix), uplink, deny()),
	}
}

// dropIPv6Fragments returns a rule that drops containers' packets if they still have a fragment header after
// reassembly. Such packets are crafted to hide their ports from the firewall.
func dropIPv6Fragments() []rules.Rule {
	return oneRule("drop containers' fragments that were not reassembled", fromContainers(), rules.HasFragmentHeader(), deny())
}

func (b *builder) refuseUnroutableIPv6() []rules.Rule {
	return refuseIPv6("without a route", slices.Concat(rules.NotToHost(), rules.NoRoute()))
}

// refuseIPv6WithoutMasquerade returns rules that reject containers' IPv6 connections to the outside if masquerading is
// off. Such connections cannot work, because the containers' IPv6 addresses are not routable outside the cluster.
func (b *builder) refuseIPv6WithoutMasquerade() []rules.Rule {
	if b.Masquerade {
		return nil
	}
	return refuseIPv6("without masquerading", b.toUplink())
}

// refuseIPv6 returns rules that reject a container's new IPv6 connections if they meet the given condition. The rules
// cover TCP and UDP.
//
// An explicit rejection makes the client fail at once. If the client got only the kernel's "no route" error, TCP would
// retry for a second, and UDP would report nothing.
func refuseIPv6(reason string, match rules.Expr) []rules.Rule {
	opening := slices.Concat(rules.Only(rules.IPv6), rules.ConnState.Has(rules.StateNew), fromContainers(), match)
	return []rules.Rule{
		rule("reset TCP "+reason, rules.IsTCP(), opening, rules.Count(), rules.Reset()),
		rule("reject UDP "+reason, rules.Protocol.Is(unix.IPPROTO_UDP), opening, rules.Count(), rules.Refuse()),
	}
}

// tableWithoutIPv6 returns the ip6 table that protects the node while Stellar's IPv6 support is off. Once IPv6 is on,
// this table is replaced by one that the "rules" package derives from the IPv4 table.
func (b *builder) tableWithoutIPv6() rules.Table {
	t := newTable(rules.IPv6, b.elements)
	t.filter(layout.Prerouting, rules.Prerouting, beforeConntrack, oneRule("drop containers' IPv6 while IPv6 is off", fromContainers(), rules.Drop()))
	// Other nodes' containers have IPv6 even if this node has failed or declined to switch it on.
	if ports := ipv6Among(b.AgentPorts); b.ClusterIPv6 && len(ports) > 0 {
		t.chain(chainAgent, dropAgentPorts(ports)...)
		t.filter(layout.Input, rules.Input, beforeConntrack, []rules.Rule{fromMasqueradedContainers()})
	}
	// Keep the host from routing IPv6 as long as Stellar has forwarding enabled. If the kernel refuses an IPv6 rule,
	// the node falls back to this table, but forwarding is disabled only a moment later.
	if b.Opened.hasIPv6() {
		opened := b.Opened.matchIPv6(t.interfaceSet(rules.IPv6Set(openedSet), b.Opened.IPv6))
		t.chain(layout.OpenedUplinks, append(b.Opened.passBridged(), rule("drop traffic that the host did not forward before Stellar", opened, rules.Drop()))...)
		t.filter(layout.Forward, rules.Forward, beforeIptables, []rules.Rule{jumpToOpenedUplinks(rules.IPv6)})
	}
	return t.finish()
}

// BlockedTable returns a table that drops all IPv6 packets forwarded to containers. If the kernel rejects an IPv6 rule,
// this table protects the containers until their IPv6 addresses are removed.
func BlockedTable() rules.Table {
	t := newTable(rules.IPv6, nil)
	t.filter(layout.Forward, rules.Forward, withIptables, oneRule("drop IPv6 to containers", toContainers(), deny()))
	return t.finish()
}
