package noderules

import (
	"slices"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// These are the priorities of the base chains. Connection tracking has priority -200, and iptables' filter table has 0.
// Docker and most other programs translate destinations at -100 and sources at 100.
const (
	beforeEverything = -450
	beforeConntrack  = -400
	afterReassembly  = -350
	beforeDNAT       = -150
	firstDNAT        = -140
	usualDNAT        = -100
	afterDNAT        = -90
	beforeIptables   = -1
	withIptables     = 0
	afterIptables    = 1
	beforeSNAT       = 80
	firstSNAT        = 85
	usualSNAT        = 100
	afterFilters     = 301
	afterSNAT        = 400
)

// Build returns the tables named layout.Table for a node, and the elements of their sets. It is pure.
func Build(n Node) ([]rules.Table, rules.Elements) {
	b := newBuilder(n)
	return b.tables(), b.elements
}

func (b *builder) tables() []rules.Table {
	b.arrivingPackets()
	b.forwardedPackets()
	b.hostPackets()
	b.leavingPackets()
	b.bridgedFrames()
	tables := []rules.Table{b.ip.finish(), b.arpTable()}
	if bridge := b.bridge.finish(); len(bridge.Chains) > 0 {
		tables = append(tables, bridge)
	}
	if b.HasIPv6 {
		tables = append(tables, b.tableWithoutIPv6())
	}
	return tables
}

func (b *builder) arrivingPackets() {
	b.ip.filter(layout.Prerouting, rules.Prerouting, beforeConntrack,
		b.protectLoopback(),
		b.filterRoutedSources(), // This check ends the chain for the packets of containers.
		b.requireTunnelFrom(),
		b.limitTunnelSources(),
		b.dropForgedOwnSources(),
		b.dropTaggedRequests(),
		b.dropPlainIPv6In())
	b.ip.filter(layout.Fragments, rules.Prerouting, afterReassembly,
		dropIPv6Fragments())
	b.ip.filter(layout.BeforeDNAT, rules.Prerouting, beforeDNAT,
		b.limitInternalDNS(),
		b.dropUnlistedRequests(),
		b.dropVisitorRequests(),
		b.admitForwardedClients(),
		b.admitExitRequests(),
		b.labelSourceRouted())
	b.ip.nat(layout.DestinationNAT, rules.Prerouting, firstDNAT,
		b.protectDockerGateways(),
		b.translateDNS(),
		b.keepInternalDNS(),
		b.translateLeases(),
		b.translateListenerPorts(),
		b.translateTransitPorts())
	b.ip.filter(layout.AfterDNAT, rules.Prerouting, afterDNAT,
		b.checkListenerPackets(),
		b.markForwardedReplies(),
		b.markSourceRouted(),
		b.refuseUnroutableIPv6())
}

func (b *builder) forwardedPackets() {
	// Routing marks are removed before the host's mangle chains can see them.
	b.ip.filter(layout.ForwardFirst, rules.Forward, beforeConntrack,
		b.unmarkForwardedReplies(),
		b.unmarkSourceRouted())
	b.ip.filter(layout.Forward, rules.Forward, beforeIptables,
		b.checkExitTraffic(), // This check ends the chain for the packets of the exit's clients.
		b.checkForwardedPorts(),
		b.restrictOpenedUplinks(),
		b.acceptUnrelated(),
		b.requireTunnelTo(nil),
		b.refuseIPv6WithoutMasquerade(),
		b.protectPortsFromSecondaries(),
		b.acceptInsideNetworks(),
		b.confineClients(),
		b.checkDockerBridges(), // The next checks read the mark that this check sets.
		b.checkAllowFrom(),
		b.isolateNetworks(),
		b.limitDestinations(),
		b.protectOtherAgents())
	b.ip.filter(layout.ForwardLast, rules.Forward, afterIptables,
		b.checkDeliveryBridges(),
		b.markPacketsToLeases(),
		b.unmarkApproved())
}

// limitDestinations returns the checks of the destinations that are not containers. The default network has such
// addresses too, so its shortcut repeats these checks.
func (b *builder) limitDestinations() []rules.Rule {
	return slices.Concat(b.confineSecondaries(), b.protectClients(), b.protectOtherHosts())
}

func (b *builder) hostPackets() {
	b.ip.filter(layout.Input, rules.Input, beforeConntrack,
		b.protectHostFromExitClients(),
		b.protectHostFromSecondaries(),
		b.jumpToServiceChecks( // A check in this list sees only the addresses and ports that the guards name.
			b.answerProbes(),
			b.protectDockerGateways(),
			b.protectDNSSocket(),
			b.limitInternalDNSToHost(),
			b.protectHostFromNetworks(),
			b.protectHost())) // This check ends the chain.
	b.ip.filter(layout.InputLast, rules.Input, afterFilters,
		b.restoreLoopbackReplies(),
		b.redirectDNSQueries())

	b.ip.filter(layout.OutputFirst, rules.Output, beforeEverything,
		b.restoreDNSAnswers())
	b.ip.filter(layout.OutputBeforeNAT, rules.Output, beforeDNAT,
		b.routeLoopbackRequests())
	b.ip.nat(layout.OutputNAT, rules.Output, firstDNAT,
		b.translateDNS(),
		b.translateLeases(),
		b.translateOwnListenerPorts())
	b.ip.filter(layout.Output, rules.Output, withIptables,
		b.dropRedirects(),
		// The host's packets to its own forwarded port still have the output interface lo in this hook, so they are exempt here.
		// checkForwardedOut checks them later.
		b.requireTunnelTo(notOut("lo")),
		b.dropForwardedErrors(),
		b.markPacketsToLeases())
}

func (b *builder) leavingPackets() {
	b.ip.filter(layout.BeforeSNAT, rules.Postrouting, beforeSNAT,
		b.clampExitTraffic(),
		b.checkForwardedOut(),
		b.checkOwnDeliveryBridges())
	b.ip.nat(layout.SourceNAT, rules.Postrouting, firstSNAT,
		b.masqueradeExitTraffic(),
		b.translateForwardedSources(),
		b.translateDockerSources())
	b.ip.nat(layout.Postrouting, rules.Postrouting, usualSNAT,
		b.masquerade(),
		b.translateHostQueries())
	b.ip.filter(layout.UplinkOut, rules.Postrouting, afterSNAT,
		b.dropUnlistedReplies(),
		b.dropVisitorReplies(),
		b.dropPlainIPv6Out())
}

func (b *builder) bridgedFrames() {
	b.bridge.filter(layout.Prerouting, rules.Prerouting, beforeConntrack,
		b.filterBridgeSources(),
		b.markReassignedSenders())
	b.bridge.filter(layout.Input, rules.Input, beforeConntrack,
		b.dropLinkLocalFrames())
	b.bridge.filter(layout.Forward, rules.Forward, withIptables,
		b.checkDiscoveryPins())
	b.bridge.filter(layout.Postrouting, rules.Postrouting, withIptables,
		b.checkBridgePorts())
}

// builder holds the state of one call of Build. Each of its checks is a method that returns rules for a base chain,
// and declares the sets and regular chains that those rules use. A check that the node does not need returns nil.
type builder struct {
	Node
	ip, bridge *table
	elements   rules.Elements

	isolated  bool           // The node has named networks.
	shortcuts bool           // Inspect turns the shortcuts off, because a missing shortcut weakens no protection.
	bridges   []DockerBridge // The managed bridges whose networks the ruleset isolates.
}

func newBuilder(n Node) *builder {
	b := &builder{Node: n, elements: rules.Elements{}, isolated: len(n.Networks.Named) > 0, shortcuts: true}
	b.ip, b.bridge = newTable(rules.IPv4, b.elements), newTable(rules.Bridge, b.elements)
	if n.Docker != nil {
		b.bridges = slices.DeleteFunc(slices.Clone(n.Docker.Bridges), func(bridge DockerBridge) bool {
			return !slices.ContainsFunc(n.Networks.Named, func(w Network) bool { return w.Prefix == bridge.Prefixes[0] })
		})
	}
	return b
}
