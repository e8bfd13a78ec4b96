package netsetup

import (
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/internal/linux/rules"
)

const (
	// ingressName is the nftables table that limits who may connect to container addresses.
	ingressName = "stellar-ingress"

	memberSet  = "members"         // the sources that belong to the cluster
	openSet    = "open"            // the networks that accept any source
	allowedSet = "allowed"         // source . network, for the others
	remoteSet  = "remote"          // the subnets of the other nodes
	namedSet   = "named"           // the named networks
	defaultSet = "default-sources" // the sources that the default network accepts
)

// Ingress says which sources outside the cluster may open connections to the addresses of
// containers and WireGuard clients, on this node or through it. Replies, published ports and
// packets from the tunnel always pass.
type Ingress struct {
	// Networks are all networks. An address of no network accepts only members, unless every
	// network accepts any source.
	Networks []NetworkIngress
	// Members are the addresses and subnets of the other nodes and routers.
	Members []netip.Prefix
	// Partial: Members may be outdated, so those that the kernel already has stay.
	Partial bool
}

// NetworkIngress is the part of an Ingress for one network.
type NetworkIngress struct {
	Prefix    netip.Prefix   // names the network, as in a Grant
	AllowFrom []netip.Prefix // empty: no source; 0.0.0.0/0: any
}

func (n NetworkIngress) open() bool {
	return slices.ContainsFunc(n.AllowFrom, func(p netip.Prefix) bool { return p.Bits() == 0 })
}

func (in Ingress) clone() Ingress {
	in.Networks, in.Members = slices.Clone(in.Networks), slices.Clone(in.Members)
	for i := range in.Networks {
		in.Networks[i].AllowFrom = slices.Clone(in.Networks[i].AllowFrom)
	}
	return in
}

func (in Ingress) validate() error {
	all := slices.Clone(in.Members)
	for _, n := range in.Networks {
		all = append(append(all, n.Prefix), n.AllowFrom...)
	}
	if i := slices.IndexFunc(all, func(p netip.Prefix) bool { return !p.IsValid() || !p.Addr().Is4() }); i >= 0 {
		return fmt.Errorf("%w: %s is not an IPv4 prefix", ErrInvalid, all[i])
	}
	return nil
}

// ingressTable returns the table `ip stellar-ingress`:
//
//	chain forward { type filter hook forward priority filter;
//	    iifgroup 147 accept
//	    iifname "br-st*" accept
//	    ip saddr @members accept
//	    oifgroup != 147 oifname != "br-st*" ip daddr != SUBNET ip daddr != @remote accept
//	    ct direction reply accept
//	    ct status dnat meta mark & APPROVED == 0 accept
//	    iifname TUNNEL accept
//	    ct state related accept
//	    ip daddr @open accept
//	    ip saddr . ip daddr @allowed accept
//	    oifgroup != 147 ip daddr != @named ip saddr @default-sources accept
//	    drop }
//
// Packets for other nodes are checked here too. Another program, such as Docker, may masquerade
// them, and the receiver would then take them for this node's own.
//
// An address of the subnet that is not behind our links is a WireGuard client's. Every packet
// of a connection is checked, not only the first, so narrowing the sources ends what is open.
// Isolation between networks is another table's job. For IPv6, plainIPv6 admits no source outside.
func ingressTable(c Config) []rules.Table {
	list := []rules.Rule{
		rules.NewRule("from this node's containers", fromOurs(), rules.Accept()),
		rules.NewRule("from Docker's bridges in networks", fromDockerBridge(), rules.Accept()),
		rules.NewRule("from members", rules.In(memberSet, rules.Source), rules.Accept()),
		rules.NewRule("not to containers or clients", notToContainers(), rules.OutName.LacksPrefix(dockerstate.BridgePrefix),
			rules.Destination.Outside(c.Subnet), rules.NotIn(remoteSet, rules.Destination), rules.Accept()),
		rules.NewRule("replies", rules.ConnDirection.Is(1), rules.Accept()),
		rules.NewRule("published ports", toPublishedPort(), rules.Accept()),
	}
	if c.Tunnel != "" {
		list = append(list, rules.NewRule("from the tunnel", rules.InName.Is(rules.Name(c.Tunnel)...), rules.Accept()))
	}
	list = append(list,
		rules.NewRule("ICMP errors", rules.ConnState.Has(rules.StateRelated), rules.Accept()),
		rules.NewRule("allow-from any", rules.In(openSet, rules.Destination), rules.Accept()),
		rules.NewRule("allow-from", rules.In(allowedSet, rules.Source, rules.Destination), rules.Accept()),
		rules.NewRule("allow-from of the default network", notToContainers(), rules.NotIn(namedSet, rules.Destination), rules.In(defaultSet, rules.Source), rules.Accept()),
		rules.NewRule("not in allow-from", rules.Count(), rules.Drop()))
	addr := rules.IPv4Addr
	return []rules.Table{{
		Family: rules.IPv4, IPv4Only: true,
		Sets: []rules.Set{
			{Name: memberSet, Key: []rules.Type{addr}, Ranges: true},
			{Name: openSet, Key: []rules.Type{addr}, Ranges: true},
			{Name: allowedSet, Key: []rules.Type{addr, addr}, Ranges: true},
			{Name: remoteSet, Key: []rules.Type{addr}, Ranges: true},
			{Name: namedSet, Key: []rules.Type{addr}, Ranges: true},
			{Name: defaultSet, Key: []rules.Type{addr}, Ranges: true},
		},
		Chains: []rules.Chain{{Name: chainGuard, Type: rules.Filter, Hook: rules.Forward, Rules: list}},
	}}
}

// elements returns those of the table's sets; nil if every network accepts any source, which
// needs no table. The members and subnets of kept stay. Adjacent networks with the same sources share
// their elements: the kernel's time to insert a concatenated range grows with the set.
func (in Ingress) elements(c Config, kept rules.Elements) rules.Elements {
	type group struct{ sources, networks []span }
	groups := map[string]group{}
	var open, named, defaultSources []span
	for _, n := range in.Networks {
		prefix := n.Prefix
		if prefix == c.Network {
			prefix = c.Subnet // the rest of the range also holds the other networks
			defaultSources = spansOf(n.AllowFrom...)
		} else {
			named = append(named, spanOf(prefix.Masked()))
		}
		if n.open() {
			open = append(open, spanOf(prefix.Masked()))
			continue
		}
		key := fmt.Sprint(n.AllowFrom)
		groups[key] = group{spansOf(n.AllowFrom...), append(groups[key].networks, spanOf(prefix.Masked()))}
	}
	if len(groups) == 0 {
		return nil
	}
	subnets := slices.DeleteFunc(slices.Clone(in.Members), netip.Prefix.IsSingleIP)
	e := rules.Elements{allowedSet: {}}
	for set, spans := range map[string][]span{
		memberSet: spansOf(in.Members...), remoteSet: spansOf(subnets...), openSet: open, namedSet: named, defaultSet: defaultSources,
	} {
		if set == memberSet || set == remoteSet {
			for key := range kept[set] {
				spans = append(spans, splitSpans(key)...)
			}
		}
		e[set] = rangeKeys(mergeSpans(spans))
	}
	for _, g := range groups {
		sources := mergeSpans(g.sources)
		for _, network := range mergeSpans(g.networks) {
			for _, source := range sources {
				e[allowedSet][joinSpans([]span{source, network})] = ""
			}
		}
	}
	return e
}
