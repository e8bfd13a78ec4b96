package noderules

import (
	"slices"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// This file limits the traffic that passes through the host without touching one of its containers.

const (
	openedSet  = "opened"  // Opened.IPv4. The set's IPv6 counterpart holds Opened.IPv6.
	outsideSet = "outside" // The named networks outside the cluster's range.
)

// Opened lists the interfaces for which Stellar has enabled IP forwarding. The firewall lets these interfaces forward
// packets only to containers, so that the host does not become a router.
type Opened struct {
	IPv4, IPv6 []string
	// AllIPv6 is true if Stellar has switched on IPv6 forwarding for all interfaces, including future ones.
	AllIPv6 bool
	// Bridges lists the interfaces that have forwarding enabled by Stellar and are Linux bridges.
	Bridges []string
}

func (o Opened) hasIPv6() bool { return o.AllIPv6 || len(o.IPv6) > 0 }

// restrictOpenedUplinks returns rules that let the interfaces in Node.Opened forward packets only to containers. A
// Docker host usually needs no such rules, because forwarding was enabled before Stellar started.
func (b *builder) restrictOpenedUplinks() (jumps []rules.Rule) {
	var drops []rules.Rule
	restrict := func(family rules.Family, from rules.Expr) {
		jumps = append(jumps, jumpToOpenedUplinks(family))
		drops = append(drops, rule("drop traffic that the host did not forward before Stellar", rules.Only(family), from, rules.Drop()))
	}
	if len(b.Opened.IPv4) > 0 {
		restrict(rules.IPv4, rules.In(openedSet, rules.InName))
	}
	if b.Opened.hasIPv6() {
		restrict(rules.IPv6, b.Opened.matchIPv6(openedSet))
	}
	if len(jumps) == 0 {
		return nil
	}
	b.ip.interfaceSet(openedSet, b.Opened.IPv4)
	b.ip.chain(layout.OpenedUplinks, slices.Concat(b.passForwardedPorts(), b.passTunnelTraffic(), b.Opened.passBridged(), drops)...)
	return jumps
}

func jumpToOpenedUplinks(family rules.Family) rules.Rule {
	return rule("check packets that are neither from nor to containers", rules.Only(family), notFromContainers(), notToContainers(), rules.Jump(layout.OpenedUplinks))
}

func (o Opened) matchIPv6(set string) rules.Expr {
	if o.AllIPv6 {
		return nil
	}
	return rules.In(set, rules.InName)
}

// passBridged returns rules that exempt bridged frames from the drop rules of restrictOpenedUplinks. Such frames
// stay on one bridge and are not routed, but br_netfilter still sends them through the IP forward hook.
func (o Opened) passBridged() (list []rules.Rule) {
	for _, name := range o.Bridges {
		list = append(list, rule("pass frames that stay on a bridge", in(name), out(name), rules.Return()))
	}
	return list
}

// passForwardedPorts returns a rule that lets connections to this node's forwarded ports skip the rest of the chain. A
// connection may be on its way to another node, so the chain's last rule would otherwise drop it.
func (b *builder) passForwardedPorts() []rules.Rule {
	if len(b.Opened.IPv4) == 0 || len(b.Forwards.Spec.Remotes()) == 0 {
		return nil
	}
	return ipv4Only(rule("pass connections to forwarded ports", rules.HasLabel(publish.ListenerLabel), rules.Return()))
}

// passTunnelTraffic returns rules that allow forwarding for WireGuard clients and for traffic relayed between peers. A
// client is recognised by an address in this node's subnet on the tunnel interface.
func (b *builder) passTunnelTraffic() []rules.Rule {
	if b.Tunnel == "" {
		return nil
	}
	toClients := slices.Concat(rules.Destination.Within(b.Subnet), out(b.Tunnel))
	list := []rules.Rule{
		b.passRelayed(),
		rule("pass packets from WireGuard clients", rules.Source.Within(b.Subnet), in(b.Tunnel), rules.Return()),
		rule("pass packets to WireGuard clients", toClients, rules.Source.Within(b.Range), rules.Return()),
	}
	if outside := b.outsideRange(); len(outside) > 0 {
		set := b.ip.rangeSet(outsideSet, spansOf(outside...))
		list = append(list, rule("pass packets from networks outside the range to WireGuard clients", toClients, rules.In(set, rules.Source), rules.Return()))
	}
	return list
}

func (b *builder) passRelayed() rules.Rule {
	return rule("pass packets that are relayed between peers", in(b.Tunnel), out(b.Tunnel), rules.Return())
}
