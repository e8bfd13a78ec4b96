package noderules

import (
	"fmt"
	"slices"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
	"stellar.io/stellar/internal/linux/uplinks"
)

// This file routes the replies from published ports on hosts that use source-based routing. A reply must leave through
// the interface on which the request arrived. The host's routing rules cannot ensure that, because the reply still has
// the container's source address when it is routed.
//
// Stellar therefore labels the connection, and marks its packets during the route lookup. The host's own packet marks
// take precedence, and connection marks are left unchanged.

func familyOf(route uplinks.SourceRoute) rules.Expr {
	return rules.Only(rules.FamilyOf(route.Arrivals[0].Addr))
}

func (b *builder) labelSourceRouted() (list []rules.Rule) {
	for _, route := range b.SourceRoutes {
		for _, a := range route.Arrivals {
			list = append(list, rule("label connections to "+a.Addr.String(), familyOf(route), toAddr(a.Addr), rules.ConnState.Has(rules.StateNew), in(a.Link.Name), rules.SetLabel(route.Label)))
		}
	}
	return list
}

// markSourceRouted sets the routing mark on the connections that labelSourceRouted has labelled. It marks requests as
// well as replies, because the reverse path filter checks a request by looking up the route back to its source.
func (b *builder) markSourceRouted() []rules.Rule {
	if len(b.SourceRoutes) == 0 {
		return nil
	}
	servers := b.subnets()
	for _, transit := range b.Forwards.Spec.Remotes() {
		servers = append(servers, single(transit))
	}
	set := b.ip.rangeSet("reply-subnets", spansOf(servers...))
	var list []rules.Rule
	for _, route := range b.SourceRoutes {
		unmarked := slices.Concat(familyOf(route), rules.HasLabel(route.Label), rules.MarkIs(0))
		list = append(list,
			rule(fmt.Sprint("set the routing mark on requests with label ", route.Label), unmarked, rules.In(set, rules.Destination), rules.SetMark(route.Mark)),
			rule(fmt.Sprint("set the routing mark on replies with label ", route.Label), unmarked, rules.In(set, rules.Source), rules.SetMark(route.Mark)))
	}
	return oneRule("route replies through the interface of their requests", translated(), rules.Jump(b.ip.chain(layout.ReplyMarks, list...)))
}

func (b *builder) unmarkSourceRouted() (list []rules.Rule) {
	for _, route := range b.SourceRoutes {
		list = append(list, rule(fmt.Sprint("remove the routing mark of label ", route.Label), familyOf(route), rules.MarkIs(route.Mark), rules.HasLabel(route.Label), rules.SetMark(0)))
	}
	return list
}
