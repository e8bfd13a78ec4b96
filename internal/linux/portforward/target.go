package portforward

import (
	"fmt"
	"slices"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/rules"
)

// targetChains admit other nodes' clients at the transit address, translate them to the containers, and mark
// their packets for the route lookup. Every packet is checked, so a removed target admits nothing more.
func (b *builder) targetChains() {
	b.prefixSet(lanSet, b.host.LAN)
	target, toTransit := rules.HasLabel(publish.TargetLabel), rules.Destination.Is(b.host.Transit.AsSlice()...)
	admit := []rules.Rule{
		rules.NewRule("replies to this node's own clients", reply(), rules.Accept()),
		rules.NewRule("ICMP errors", target, rules.ConnState.Has(rules.StateRelated), rules.Accept()),
		rules.NewRule("broadcasts on the bridge", rules.InGroup.Is(b.host.Group...), rules.LacksLabel(publish.TargetLabel), rules.Accept()),
	}
	var translate, mark, routed []rules.Rule
	routes := replyRoutes(b.Spec, b.host)
	for _, t := range b.Targets {
		route, ok := routes[t.From[0]]
		if !ok {
			continue
		}
		admit = append(admit, b.admit(t, route)...)
		translate = append(translate, rules.NewRule(t.Ports.String(), target, toPorts(t.Ports), b.translation(t.Destination)))
	}
	for _, r := range ReplyRoutes(b.Spec, b.host) {
		mark = append(mark, rules.NewRule(fmt.Sprint("route by table ", r.Table), rules.HasLabel(r.label), rules.SetMark(r.Mark), rules.Accept()))
		routed = append(routed, rules.NewRule("replies by "+r.Link+" or not at all", rules.MarkIs(r.Mark), reply(), rules.OutName.Not(rules.Name(r.Link)...), rules.Count(), rules.Drop()))
	}
	b.chain("transit", rules.Filter, rules.Prerouting, beforeNATPriority, rules.NewRule("to the transit address", toTransit, rules.Goto(chainAdmit)))
	b.chain(chainAdmit, "", 0, 0, append(admit, rules.NewRule("everything else", rules.Count(), rules.Drop()))...)
	b.chain("translate", rules.NAT, rules.Prerouting, dnatPriority, translate...)
	b.chain("mark-route", rules.Filter, rules.Prerouting, afterDNATPriority, append(mark, rules.NewRule("of removed ports", target, rules.Count(), rules.Drop()))...)
	b.chain("routed", rules.Filter, rules.Forward, firstPriority, append(routed, rules.NewRule("the mark is used up", target, rules.SetMark(0)))...)
	b.chain("keep-source", rules.NAT, rules.Postrouting, snatPriority, rules.NewRule("forwarded ports", target, rules.KeepSource()))
	b.chain("errors", rules.Filter, rules.Output, 0, rules.NewRule("the host's ICMP errors would leave by its own uplink", target, reply(), rules.Drop()))
}

// admit returns the rules for Host.Admits. The tunnel authenticates the listener; on a link its MAC address has to do.
func (b *builder) admit(t Target, hop ReplyRoute) (list []rules.Rule) {
	from := rules.InName.Is(rules.Name(hop.Link)...)
	if hop.Ethernet {
		from = slices.Concat(from, rules.FromEthernet(), rules.EthernetHeader(6, 6).Is(hop.MAC...))
	}
	add := func(what string, source ...rules.Expr) {
		list = append(list, rules.NewRule(t.Ports.String()+" from "+what, from, toPorts(t.Ports), slices.Concat(source...),
			rules.SetLabel(publish.TargetLabel), rules.SetLabel(hop.label), rules.Accept()))
	}
	if !t.HostOnly {
		outside := slices.Concat(rules.NotIn(clusterSet, rules.Source), rules.NotIn(memberSet, rules.Source))
		add("outside", outside, rules.NotIn(lanSet, rules.Source))
		if hop.Prefix.IsValid() {
			add("the shared link", outside, rules.Source.Within(hop.Prefix))
		}
	}
	for _, a := range t.From {
		add(a.String(), rules.Source.Is(a.AsSlice()...))
	}
	return list
}
