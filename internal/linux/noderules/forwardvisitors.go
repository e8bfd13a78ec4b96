package noderules

import (
	"fmt"
	"slices"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/linux/rules"
)

// This file applies portforward.Containers on the listener. A visitor is a container that calls a public forwarded port,
// and has no other way to the port's target. Any guest of the host counts as a container here, also a virtual machine.

func ofVisitor() rules.Expr { return rules.HasLabel(layout.VisitorLabel) }

// forVisitors returns a rule that applies a statement to the visitors' requests to Spec.Listeners[index]. The rule must
// run before destination NAT. name identifies the statement.
func (b *builder) forVisitors(index int, name string, statement rules.Rule) rules.Rule {
	l := b.Forwards.Spec.Listeners[index]
	insiders := b.ip.rangeSet(fmt.Sprint("listener-insiders", index), mergedSpans(l.Containers.Insiders...))
	check := b.ip.jumpIPv4(name, slices.Concat(
		oneRule("pass clients outside the cluster", rules.In(b.listenerUplinks(), rules.InName), b.notInCluster(rules.Source), rules.Return()),
		oneRule("pass replies", reply(), rules.Return()),
		oneRule("pass the host's programs", in("lo"), rules.Return()),
		b.passNodesAndClients(),
		b.passOtherDestinations(),
		[]rules.Rule{statement})...)
	return rule("check containers at "+l.Ports.String(), toPorts(l.Ports), rules.NotIn(insiders, rules.Source), check)
}

// labelVisitors returns a rule for the first packet of a connection, if Spec.Listeners[index] admits visitors.
func (b *builder) labelVisitors(index int) []rules.Rule {
	if c := b.Forwards.Spec.Listeners[index].Containers; c == nil || !c.AdmitsVisitors {
		return nil
	}
	return []rules.Rule{b.forVisitors(index, "label-visitors", rule("label the connections of visitors", rules.SetLabel(layout.VisitorLabel)))}
}

// dropVisitorRequests returns rules for the ports that refuse visitors. They check every packet, as the allow-lists do.
func (b *builder) dropVisitorRequests() (list []rules.Rule) {
	for i, l := range b.Forwards.Spec.Listeners {
		if refusesVisitors(l) {
			list = append(list, b.forVisitors(i, "drop-visitors", rule("drop the requests of visitors", deny())))
		}
	}
	return list
}

// dropVisitorReplies ends the other direction of the visitors' connections that a port has admitted earlier. The rules
// must run after source NAT.
func (b *builder) dropVisitorReplies() (list []rules.Rule) {
	for _, l := range b.Forwards.Spec.Listeners {
		if refusesVisitors(l) {
			list = append(list, rule("drop replies to the visitors of "+l.Ports.String(), fromListenerPorts(l), ofVisitor(), reply(), deny()))
		}
	}
	return ipv4Only(list...)
}

func refusesVisitors(l portforward.Listener) bool {
	return l.Containers != nil && !l.Containers.AdmitsVisitors
}

// usePublicSource returns SNAT rules that give visitors the listener's public address. So do the other nodes that call
// from the internet, because their containers arrive with the same address.
func (b *builder) usePublicSource() []rules.Rule {
	public := b.Forwards.Spec.Public
	if !public.IsValid() {
		return nil
	}
	fromPublicNode := slices.Concat(rules.In(b.memberAddrs(), rules.Source), rules.NotIn(b.privateRanges(), rules.Source))
	return []rules.Rule{
		rule("use the public address as the source of visitors", ofVisitor(), rules.SendAs(public)),
		rule("use the public address as the source of public nodes", ofListener(), fromPublicNode, rules.In(b.transitAddrs(), rules.Destination), rules.SendAs(public)),
	}
}
