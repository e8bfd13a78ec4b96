package netsetup

import (
	"stellar.io/stellar/internal/rules"
)

const (
	// tablesName is that of all our nftables tables.
	tablesName = "stellar"
	// openedSet lists the interfaces whose forwarding we switched on. It is what
	// the guard works with and, for a later process, the record of what we did.
	openedSet = "opened"
	// routersSet lists the interfaces that forward by somebody else's doing, such as
	// those of virtual machines.
	routersSet = "routers"

	chainWayOut = "postrouting"
	chainGuard  = "forward"

	wayOutPriority = 100 // srcnat
)

// wayOut says what the table `inet stellar` is:
//
//	set opened { type ifname; elements = { "eth0" } }
//	chain postrouting { type nat hook postrouting priority srcnat;
//	    ip saddr SUBNET ip daddr != NETWORK oifgroup != 147 masquerade }
//	chain forward { type filter hook forward priority filter;
//	    iifname TUNNEL ip saddr SUBNET ip daddr != NETWORK drop
//	    iifname TUNNEL oifname TUNNEL accept
//	    iifname TUNNEL ip saddr SUBNET accept
//	    oifname TUNNEL ip saddr NETWORK ip daddr SUBNET accept
//	    meta nfproto ipv4 iifname @opened oifgroup != 147 oifname != @routers drop }
//
// In group 147 is what containers are behind: the bridge, or their own links. An address of
// the subnet that is behind the tunnel is a client's: the cluster is open to it, and not
// what else the host can reach.
//
// The last rule exists only where the host was no router and we made some
// interfaces forward: it keeps those from forwarding anything but to us, and to
// interfaces that somebody else has made forward. Whoever does that for the guests
// behind one means both directions, and switches it on for the uplink, too: that it
// was on already by our doing does not show.
func wayOut(c Config, opened, routers []string) ([]rules.Table, rules.Elements) {
	t := rules.Table{Family: rules.INet}
	if c.Masquerade {
		t.Chains = append(t.Chains, rules.Chain{
			Name: chainWayOut, Type: rules.NAT, Hook: rules.Postrouting, Priority: wayOutPriority,
			Rules: []rules.Rule{rules.NewRule("the way out", rules.IsIPv4(),
				rules.Source.Within(c.Subnet), rules.Destination.Outside(c.Network), notToContainers(), rules.Masquerade())},
		})
	}
	forward := rules.Chain{Name: chainGuard, Type: rules.Filter, Hook: rules.Forward, Rules: throughTunnel(c)}
	var elements rules.Elements
	if len(opened) > 0 {
		t.Sets = []rules.Set{{Name: openedSet, Key: []rules.Type{rules.Ifname}}, {Name: routersSet, Key: []rules.Type{rules.Ifname}}}
		elements = rules.Elements{openedSet: nameKeys(opened), routersSet: nameKeys(routers)}
		forward.Rules = append(forward.Rules, rules.NewRule("forward only to containers", rules.IsIPv4(),
			rules.In(openedSet, rules.InName), notToContainers(), rules.NotIn(routersSet, rules.OutName), rules.Drop()))
	}
	if len(forward.Rules) > 0 {
		t.Chains = append(t.Chains, forward)
	}
	return []rules.Table{t}, elements
}

func notToContainers() rules.Expr { return rules.OutGroup.Not(group(linkGroup)...) }

// throughTunnel is what this node passes on for others: for peers, as a relay, and for its
// clients.
func throughTunnel(c Config) []rules.Rule {
	if c.Tunnel == "" {
		return nil
	}
	in, out := rules.InName.Is(rules.Name(c.Tunnel)...), rules.OutName.Is(rules.Name(c.Tunnel)...)
	return []rules.Rule{
		rules.NewRule("clients reach the cluster alone", rules.IsIPv4(), in, rules.Source.Within(c.Subnet), rules.Destination.Outside(c.Network), rules.Count(), rules.Drop()),
		rules.NewRule("from peer to peer", in, out, rules.Accept()),
		rules.NewRule("from clients", rules.IsIPv4(), in, rules.Source.Within(c.Subnet), rules.Accept()),
		rules.NewRule("to clients", rules.IsIPv4(), out, rules.Source.Within(c.Network), rules.Destination.Within(c.Subnet), rules.Accept()),
	}
}

func nameKeys(names []string) map[string]string {
	keys := make(map[string]string, len(names))
	for _, name := range names {
		keys[string(rules.Name(name))] = ""
	}
	return keys
}

// recordedOpened returns the interfaces that an earlier process has made forward, sorted.
func (n *Network) recordedOpened() (names []string, err error) {
	c, err := n.conn()
	if err != nil {
		return nil, err
	}
	defer n.release(c)
	links, err := c.LinkList()
	if err != nil {
		return nil, err
	}
	return stillOpened(n.filter, links)
}
