package netsetup

import (
	"slices"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/rules"
	"stellar.io/stellar/internal/linux/uplinks"
)

const (
	// tablesName is that of all our nftables tables.
	tablesName = "stellar"
	// openedSet lists the interfaces whose forwarding we switched on.
	openedSet = "opened"
	// outsideSet lists the networks outside the cluster's range.
	outsideSet = "outside"

	chainMasquerade = "postrouting"
	chainGuard      = "forward"

	masqueradePriority = 100 // srcnat
)

// filterTable says what the table `inet stellar` is:
//
//	set opened { type ifname; elements = { "eth0" } }
//	chain postrouting { type nat hook postrouting priority srcnat;
//	    ip saddr SUBNET ip daddr != NETWORK oifgroup != 147 oifname != TUNNEL masquerade }
//	chain forward { type filter hook forward priority filter;
//	    iifgroup 147 accept
//	    oifgroup 147 iifname != TUNNEL accept
//	    ip saddr SUBNET iifname TUNNEL ip daddr @outside accept
//	    ip daddr SUBNET oifname TUNNEL ip saddr @outside accept
//	    ip saddr SUBNET ip daddr != NETWORK iifname TUNNEL drop
//	    iifname TUNNEL oifname TUNNEL accept
//	    iifname TUNNEL ip saddr SUBNET accept
//	    oifname TUNNEL ip saddr NETWORK ip daddr SUBNET accept
//	    iifname BRIDGE oifname BRIDGE accept
//	    meta nfproto ipv4 iifname @opened oifgroup != 147 drop }
//
// In group 147 is what containers are behind: the bridge, or their own links. An address of
// the subnet that is behind the tunnel is a client's: the cluster is open to it, and not
// what else the host can reach. The isolation table still decides by the grants.
//
// The first two rules change no verdict: they save containers' packets the rest.
// The last rule keeps the interfaces that we made forward from forwarding anything but to us.
// With br_netfilter, frames that cross an opened bridge pass this chain without being routed;
// the rule before it lets them through. If Stellar has enabled forwarding on no interface, as is usual
// with Docker, the chain has at most the three rules that begin with an address.
//
// IPv6 has its own list of such interfaces, which holds whether or not the tables pass IPv6.
func filterTable(c Config, i *isolation, opened []nlx.Link, opened6 ipv6Transit, forwardsPorts bool) ([]rules.Table, rules.Elements) {
	t := rules.Table{Family: rules.INet}
	if !i.active.isolated() {
		t.Chains = masqueradeChains(c, slices.Concat(rules.IsIP(), rules.Source.Within(c.Subnet), rules.Destination.Outside(c.Network)))
	}
	forward := rules.Chain{Name: chainGuard, Type: rules.Filter, Hook: rules.Forward, Rules: confineClients(c)}
	restricted := len(opened) > 0 || opened6.all || len(opened6.opened) > 0
	if restricted {
		forward.Rules = append(forward.Rules, throughTunnel(c)...)
	}
	elements := rules.Elements{}
	restrict := func(set, suffix string, family, from rules.Expr, links []nlx.Link) {
		t.Sets = append(t.Sets, rules.Set{Name: set, Key: []rules.Type{rules.Ifname}})
		elements[set] = nameKeys(uplinks.Names(links))
		for _, l := range links {
			if name := rules.Name(l.Name); isBridge(l) {
				forward.Rules = append(forward.Rules, rules.NewRule("across a bridge"+suffix, rules.InName.Is(name...), rules.OutName.Is(name...), rules.Accept()))
			}
		}
		forward.Rules = append(forward.Rules, rules.NewRule("forward only to containers"+suffix, family, from, notToContainers(), rules.Drop()))
	}
	if len(opened) > 0 {
		restrict(openedSet, "", append(rules.Only(rules.IPv4), rules.IsIP()...), rules.In(openedSet, rules.InName), opened)
	}
	if opened6.all {
		restrict(openedSet6, rules.IPv6Comment, rules.IsIPv6(), notFromContainers(), opened6.opened)
	} else if len(opened6.opened) > 0 {
		restrict(openedSet6, rules.IPv6Comment, rules.IsIPv6(), rules.In(openedSet6, rules.InName), opened6.opened)
	}
	if outside := i.wanted.outside(); c.Tunnel != "" && len(outside) > 0 {
		t.Sets = append(t.Sets, rules.Set{Name: outsideSet, Key: []rules.Type{rules.IPv4Addr}, Ranges: true})
		elements[outsideSet] = rangeKeys(spansOf(outside...))
		tunnel := rules.Name(c.Tunnel)
		forward.Rules = slices.Insert(forward.Rules, 0,
			rules.NewRule("from clients to networks outside the range", rules.IsIP(), rules.Source.Within(c.Subnet),
				rules.InName.Is(tunnel...), rules.In(outsideSet, rules.Destination), rules.Accept()),
			rules.NewRule("from networks outside the range to clients", rules.IsIP(), rules.Destination.Within(c.Subnet),
				rules.OutName.Is(tunnel...), rules.In(outsideSet, rules.Source), rules.Accept()))
	}
	if forwardsPorts && len(opened) > 0 {
		forward.Rules = slices.Insert(forward.Rules, 0, rules.NewRule("forwarded ports", rules.HasLabel(publish.ListenerLabel), rules.Accept()))
	}
	if restricted {
		forward.Rules = slices.Insert(forward.Rules, 0,
			rules.NewRule("from containers", fromOurs(), rules.Accept()),
			rules.NewRule("to containers", toOurs(), notBy(c.Tunnel), rules.Accept()))
	}
	if len(forward.Rules) > 0 {
		t.Chains = append(t.Chains, forward)
	}
	addDNSSources(&t, elements, i.active)
	return []rules.Table{t}, elements
}

func toOurs() rules.Expr            { return rules.OutGroup.Is(group(linkGroup)...) }
func notFromContainers() rules.Expr { return rules.InGroup.Not(group(linkGroup)...) }
func notToContainers() rules.Expr   { return rules.OutGroup.Not(group(linkGroup)...) }

// masqueradeChains masquerades packets from this node's subnets that leave the cluster; outbound
// matches them. The chain is in the isolation table if there is one, so that deleting
// that table gives internal networks no access to the outside.
//
// Packets into the tunnel are exempt: they would get this node's subnet address, which other nodes
// let into every network.
func masqueradeChains(c Config, outbound rules.Expr) []rules.Chain {
	if !c.Masquerade {
		return nil
	}
	return []rules.Chain{{
		Name: chainMasquerade, Type: rules.NAT, Hook: rules.Postrouting, Priority: masqueradePriority,
		Rules: []rules.Rule{rules.NewRule("the way out", outbound, notToContainers(), notNamed(rules.OutName, c.Tunnel), rules.Masquerade())},
	}}
}

// confineClients keeps WireGuard clients from what the host reaches outside the cluster.
func confineClients(c Config) []rules.Rule {
	if c.Tunnel == "" {
		return nil
	}
	return []rules.Rule{rules.NewRule("clients reach the cluster alone", rules.IsIP(), rules.Source.Within(c.Subnet), rules.Destination.Outside(c.Network),
		rules.InName.Is(rules.Name(c.Tunnel)...), rules.Count(), rules.Drop())}
}

// throughTunnel is what this node passes on for others: for peers, as a relay, and for its
// clients.
func throughTunnel(c Config) []rules.Rule {
	if c.Tunnel == "" {
		return nil
	}
	in, out := rules.InName.Is(rules.Name(c.Tunnel)...), rules.OutName.Is(rules.Name(c.Tunnel)...)
	return []rules.Rule{
		rules.NewRule("from peer to peer", in, out, rules.Accept()),
		rules.NewRule("from clients", rules.IsIP(), in, rules.Source.Within(c.Subnet), rules.Accept()),
		rules.NewRule("to clients", rules.IsIP(), out, rules.Source.Within(c.Network), rules.Destination.Within(c.Subnet), rules.Accept()),
	}
}

func nameKeys(names []string) map[string]string {
	keys := make(map[string]string, len(names))
	for _, name := range names {
		keys[string(rules.Name(name))] = ""
	}
	return keys
}
