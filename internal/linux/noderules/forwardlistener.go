package noderules

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// This file builds the rules for the listener of a forwarded port. The listener is the node that clients connect to.

func (b *builder) listenerUplinks() string {
	return b.ip.interfaceSet("uplinks", b.Forwards.Host.Uplinks)
}

func (b *builder) privateRanges() string {
	return b.ip.rangeSet("private", spansOf(publish.PrivateRanges(publish.IPv4)...))
}

// passLocalResolvers returns rules that apply verdict to queries for the host's own DNS servers. Without these rules,
// publishing or forwarding port 53 on all addresses would divert the queries to a container.
func passLocalResolvers(ownDNS netip.Addr, verdict rules.Expr) (list []rules.Rule) {
	for _, at := range publish.LocalResolvers(ownDNS) {
		for _, protocol := range udpAndTCP {
			list = append(list, rule("skip queries to a DNS server of the host", toAddr(at.Addr()), toPort(protocol, at.Port()), verdict))
		}
	}
	return ipv4Only(list...)
}

func (b *builder) passOtherDestinations() []rules.Rule {
	return append(oneRule("skip packets to other hosts", rules.NotToHost(), rules.Return()), passLocalResolvers(b.Forwards.Host.DNS, rules.Return())...)
}

// translateListener returns the rules that label connections to Spec.Listeners[index] and apply destination NAT to
// them. The argument `clients` is an extra condition, such as a match on private source addresses. It may be nil.
func (b *builder) translateListener(index int, clients rules.Expr) []rules.Rule {
	l := b.Forwards.Spec.Listeners[index]
	return []rules.Rule{
		rule("label connections to "+l.Ports.String(), clients, toPorts(l.Ports), rules.SetLabel(publish.ListenerLabel)),
		rule("translate connections to "+l.Ports.String(), clients, toPorts(l.Ports), b.sendToDestination("listener", index, l.Destination)),
	}
}

// translateListenerPorts returns the DNAT rules for the forwarded ports on which this node listens. The rules send each
// connection on to the port's container, or to the node that runs it. They apply to clients on other machines and in
// containers.
func (b *builder) translateListenerPorts() []rules.Rule {
	if !b.Forwards.listens() {
		return nil
	}
	spoofed := slices.Concat(rules.In(b.listenerUplinks(), rules.InName), notIn(b.Tunnel), b.inCluster(rules.Source), b.notInCluster(rules.Destination))
	list := append(b.passOtherDestinations(), rule("skip other machines' packets to 127.0.0.1", rules.Destination.Within(loopback), rules.Return()))
	for i, l := range b.Forwards.Spec.Listeners {
		if !l.Addr.IsValid() {
			continue
		}
		var clients rules.Expr
		if l.Ports.Private {
			clients = rules.In(b.privateRanges(), rules.Source)
		}
		list = append(list, rule("drop cluster sources that arrive on an uplink", toPorts(l.Ports), spoofed, deny()))
		list = slices.Concat(list, b.labelVisitors(i), b.translateListener(i, clients))
	}
	return oneRule("translate connections to forwarded ports", b.ip.jumpIPv4("listen", list...))
}

// translateOwnListenerPorts returns the DNAT rules that let the host's own programs use this node's forwarded ports. It
// is the counterpart of translateListenerPorts for the output hook.
func (b *builder) translateOwnListenerPorts() []rules.Rule {
	if !b.Forwards.listens() {
		return nil
	}
	list := b.passOtherDestinations()
	for i, l := range b.Forwards.Spec.Listeners {
		if l.Addr.IsValid() {
			list = append(list, b.translateListener(i, nil)...)
		}
	}
	return oneRule("translate the host's connections to forwarded ports", b.ip.jumpIPv4("listen-host", list...))
}

// checkListenerPackets returns rules that drop spoofed requests to this node's forwarded ports. The rules also make
// replies to 127.0.0.1 routable.
//
// A request must pass a reverse path check if its source is in the cluster. The same applies if this node shares a link
// with the container's node, and the source is in that link's subnet. The container's node trusts such sources, so they
// have to be verified here.
func (b *builder) checkListenerPackets() []rules.Rule {
	if !b.Forwards.listens() {
		return nil
	}
	list := oneRule("drop forged sources in the cluster", request(), b.inCluster(rules.Source), rules.NoReversePath(), deny())
	for _, l := range b.Forwards.Spec.Listeners {
		if shared := b.Forwards.Host.NextHops[l.Via].Prefix; shared.IsValid() {
			list = append(list, rule("drop forged sources in "+shared.String(), request(), rules.Source.Within(shared), rules.NoReversePath(), deny()))
		}
	}
	if b.RewriteRefused {
		list = append(list, rule("mark replies to 127.0.0.1 for the tc filter", rules.Destination.Within(loopback), reply(), rules.SetMarkBit(layout.LoopbackReplyMark, true)))
	} else {
		list = append(list, rule("give replies to 127.0.0.1 a routable destination", toAddr(localhost), reply(), rules.SetDestination(b.Gateway)))
	}
	return oneRule("check connections to this node's forwarded ports", ofListener(), b.ip.jumpIPv4("listener-packets", list...))
}

// hideClusterSources returns SNAT rules for clients that connect to a forwarded port from inside the cluster. The rules
// replace the client's address with one of this node's addresses. This is needed because the receiving node refuses
// forwarded connections from other cluster addresses.
func (b *builder) hideClusterSources() []rules.Rule {
	if !b.Forwards.listens() {
		return nil
	}
	toOtherNode := rules.In(b.transitAddrs(), rules.Destination)
	hide := rules.Goto(b.ip.ipv4Chain("hide-source",
		rule("use the transit address as the source for other nodes", toOtherNode, rules.SendAs(b.Forwards.Host.Transit)),
		rule("use the gateway as the source for containers", toContainers(), rules.SendAs(b.Gateway)),
		rule("masquerade packets to Docker's containers", rules.Masquerade())))
	return []rules.Rule{
		rule("hide clients on this host", ofListener(), rules.NotIn(b.listenerUplinks(), rules.InName), hide),
		rule("hide clients in the cluster", ofListener(), b.inCluster(rules.Source), hide),
		rule("hide clients that are other nodes", ofListener(), rules.In(b.memberAddrs(), rules.Source), toOtherNode, hide),
	}
}

// routeLoopbackRequests returns rules that let the host's programs reach forwarded ports at 127.0.0.1. The rules
// replace the loopback source with the gateway's address during routing. Conntrack does not see the change.
//
// The kernel would otherwise route these packets only with route_localnet enabled. That sysctl would expose the host's
// loopback services to neighbouring machines.
func (b *builder) routeLoopbackRequests() []rules.Rule {
	if !b.Forwards.listens() || b.RewriteRefused {
		return nil
	}
	list := passLocalResolvers(b.Forwards.Host.DNS, rules.Return())
	for _, l := range b.Forwards.Spec.Listeners {
		if l.Addr.IsValid() {
			list = append(list, rule("label connections to "+l.Ports.String(), rules.ConnState.Has(rules.StateNew), toPorts(l.Ports), rules.SetLabel(publish.ListenerLabel)))
		}
	}
	list = append(list, rule("give requests from 127.0.0.1 a routable source", ofListener(), request(), rules.SetSource(b.Gateway)))
	return oneRule("check requests to forwarded ports at 127.0.0.1", fromAddr(localhost), rules.Destination.Within(loopback), b.ip.jumpIPv4("loopback-requests", list...))
}

// restoreLoopbackReplies returns rules that change the destination of replies back to 127.0.0.1 after routing. It is
// the counterpart of routeLoopbackRequests.
func (b *builder) restoreLoopbackReplies() []rules.Rule {
	if !b.Forwards.listens() || b.RewriteRefused {
		return nil
	}
	return oneRule("restore the destination 127.0.0.1 in replies of forwarded ports", rules.Source.Within(loopback), ofListener(), reply(), rules.SetDestination(localhost))
}

// protectLoopback returns rules that drop packets with a loopback source or destination, unless they arrive on lo.
//
// The kernel normally drops such packets itself. But if Host.RewriteRefused is set, this node must enable
// route_localnet to serve forwarded ports at 127.0.0.1, and that sysctl turns off the kernel's check.
// tcfilter.DropUnmarkedLoopback duplicates these rules, so that the host stays protected if either filter is deleted.
func (b *builder) protectLoopback() []rules.Rule {
	if !b.Forwards.listens() || !b.RewriteRefused {
		return nil
	}
	return ipv4Only(
		rule("drop outside packets to 127.0.0.1", rules.Destination.Within(loopback), notIn("lo"), deny()),
		rule("drop outside packets from 127.0.0.1", rules.Source.Within(loopback), notIn("lo"), deny()))
}
