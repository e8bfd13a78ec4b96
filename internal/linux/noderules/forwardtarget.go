package noderules

import (
	"fmt"
	"slices"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/linux/rules"
)

// This file builds the rules for the receiving end of a forwarded port: the node that runs the container. Other nodes
// forward connections to this node's transit address; see package portforward.

// limitTunnelSources drops packets from the tunnel whose source is outside the cluster, unless they go to the transit
// address. WireGuard admits such sources so that the clients of forwarded ports can keep their addresses.
func (b *builder) limitTunnelSources() []rules.Rule {
	spec := b.Forwards.Spec
	if admitsOutside := spec.GuardTunnel || spec.TunnelListener().IsValid(); !admitsOutside || b.Tunnel == "" {
		return nil
	}
	return ipv4Only(rule("drop outside sources from the tunnel, except for forwarded ports and exits",
		in(b.Tunnel), b.notInCluster(rules.Source), rules.Destination.Not(b.Forwards.Host.Transit.AsSlice()...), deny()))
}

// admitForwardedClients returns rules that filter the packets to this node's transit address, where forwarded
// connections from other nodes arrive. The rules admit the permitted clients of each forwarded port, and drop other
// requests. Every packet is checked, so removing a port also cuts off its open connections.
//
// A node with an exit needs the rules too, because its tunnel admits the internet's packets to the transit address.
func (b *builder) admitForwardedClients() []rules.Rule {
	if !b.Forwards.hasTargets() && !b.Forwards.Spec.Exit.Gateway.IsValid() {
		return nil
	}
	list := []rules.Rule{
		rule("pass replies to this node's own clients", reply(), rules.Return()),
		rule("pass ICMP errors", ofTarget(), rules.ConnState.Has(rules.StateRelated), rules.Return()),
		rule("pass containers' broadcasts on the bridge", fromContainers(), rules.LacksLabel(publish.TargetLabel), rules.Return()),
	}
	routes := portforward.ReplyRoutesByListener(b.Forwards.Spec, b.Forwards.Host)
	for _, t := range b.Forwards.Spec.Targets {
		if route, reachable := routes[t.From[0]]; reachable {
			list = append(list, b.admitClientsOf(t, route)...)
		}
	}
	return oneRule("check packets to the transit address", toAddr(b.Forwards.Host.Transit), b.ip.jumpIPv4("admit", append(list, rule("drop all other packets to the transit address", deny()))...))
}

// admitClientsOf returns rules that admit the permitted clients of the forwarded port t. The rules must agree with
// portforward.Host.Admits. They admit these sources:
//   - The listening node's own addresses.
//   - Addresses outside the cluster, unless t.HostOnly is set. An address in this node's LAN qualifies only if it is on
//     the link to the listening node.
//
// Every packet must also arrive from the listening node. The tunnel authenticates that node. On a shared link, it is
// identified only by its MAC address.
func (b *builder) admitClientsOf(t portforward.Target, route portforward.ReplyRoute) (list []rules.Rule) {
	fromListener := in(route.Link)
	if route.Ethernet {
		fromListener = slices.Concat(fromListener, rules.FromEthernet(), etherSource.Is(route.MAC...))
	}
	admit := func(clients string, source ...rules.Expr) {
		list = append(list, rule("admit "+t.Ports.String()+" from "+clients, fromListener, toPorts(t.Ports), slices.Concat(source...),
			rules.SetLabel(publish.TargetLabel), rules.SetLabel(route.Label), rules.Return()))
	}
	if !t.HostOnly {
		outside := slices.Concat(b.notInCluster(rules.Source), rules.NotIn(b.memberAddrs(), rules.Source))
		admit("outside", outside, rules.NotIn(b.ip.rangeSet("lan", spansOf(b.Forwards.Host.LAN...)), rules.Source))
		if route.Prefix.IsValid() {
			admit("the shared link", outside, rules.Source.Within(route.Prefix))
		}
	}
	for _, a := range t.From {
		admit(a.String(), fromAddr(a))
	}
	return list
}

// translateTransitPorts sends the admitted connections to their containers.
func (b *builder) translateTransitPorts() []rules.Rule {
	if !b.Forwards.hasTargets() {
		return nil
	}
	var list []rules.Rule
	routes := portforward.ReplyRoutesByListener(b.Forwards.Spec, b.Forwards.Host)
	for i, t := range b.Forwards.Spec.Targets {
		if _, reachable := routes[t.From[0]]; reachable {
			list = append(list, rule("translate connections to "+t.Ports.String(), toPorts(t.Ports), b.sendToDestination("transit", i, t.Destination)))
		}
	}
	return oneRule("translate forwarded connections to their containers", ofTarget(), b.ip.jumpIPv4("transit-nat", list...))
}

// markForwardedReplies returns rules that set a routing mark on forwarded connections, so that replies return through
// the node that the client connected to.
func (b *builder) markForwardedReplies() []rules.Rule {
	if !b.Forwards.hasTargets() {
		return nil
	}
	var list []rules.Rule
	for _, r := range portforward.ReplyRoutes(b.Forwards.Spec, b.Forwards.Host) {
		list = append(list, rule(fmt.Sprint("select routing table ", r.Table), rules.HasLabel(r.Label), rules.SetMark(r.Mark), rules.Return()))
	}
	return oneRule("mark forwarded connections for the route to their listener", ofTarget(), b.ip.jumpIPv4("transit-mark", append(list, rule("drop connections of removed ports", deny()))...))
}

// unmarkForwardedReplies drops the replies that were not routed towards their listener, and removes the mark.
func (b *builder) unmarkForwardedReplies() []rules.Rule {
	if !b.Forwards.hasTargets() {
		return nil
	}
	var list []rules.Rule
	for _, r := range portforward.ReplyRoutes(b.Forwards.Spec, b.Forwards.Host) {
		list = append(list, rule("drop replies that do not leave through "+r.Link, rules.MarkIs(r.Mark), reply(), notOut(r.Link), deny()))
	}
	return oneRule("check the route of forwarded connections", ofTarget(), b.ip.jumpIPv4("transit-unmark", append(list, rule("remove the routing mark", rules.SetMark(0)))...))
}

// dropForwardedErrors returns a rule that stops this host from sending ICMP errors about connections that another node
// has forwarded here. All replies must return through that node, because the client connected to its address. The
// host's ICMP errors would leave through the local uplink instead.
func (b *builder) dropForwardedErrors() []rules.Rule {
	if !b.Forwards.hasTargets() {
		return nil
	}
	return ipv4Only(rule("drop the host's ICMP errors about forwarded connections", ofTarget(), reply(), rules.Drop()))
}
