package noderules

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// These sets hold the fields of Ingress.
const (
	memberSet        = "members"
	remoteSet        = "remote"
	openSet          = "open"
	allowedSet       = "allowed"
	ingressNamedSet  = "named"
	defaultSourceSet = "default-sources"
)

// Ingress lists the sources that may open connections to the addresses of containers and WireGuard clients. Node.Ingress
// is nil if every network accepts any source.
type Ingress struct {
	Members []netip.Prefix // The addresses and subnets of the other nodes and routers.
	Remote  []netip.Prefix // The subnets among Members.
	Open    []netip.Prefix // The networks that accept any source.
	Allowed []Allowance    // The sources that the other networks accept.
	Named   []netip.Prefix // All named networks.
	// DefaultSources lists the sources that may connect to default-network containers on other nodes.
	DefaultSources []netip.Prefix
}

// An Allowance permits connections from any prefix in Sources to any prefix in Networks. Networks with the same sources
// should share one Allowance, because inserting into an nftables set gets slower as the set grows.
type Allowance struct{ Sources, Networks []netip.Prefix }

// checkAllowFrom returns rules that enforce --allow-from. They drop IPv4 connections to containers and WireGuard
// clients unless Node.Ingress permits the source. IPv6 needs no such rules, because dropPlainIPv6 blocks all outside
// sources.
//
// Packets on their way to other nodes are checked here too. Another program, such as Docker, may masquerade them, and
// the receiver would then mistake them for this node's own packets.
func (b *builder) checkAllowFrom() []rules.Rule {
	ingress := b.Ingress
	if ingress == nil {
		return nil
	}
	set := func(name string, prefixes []netip.Prefix) string {
		return b.ip.rangeSet(name, mergedSpans(prefixes...))
	}
	allowed := b.ip.rangesOf(allowedSet, rules.IPv4Addr, rules.IPv4Addr)
	for _, a := range ingress.Allowed {
		sources := mergedSpans(a.Sources...)
		for _, network := range mergedSpans(a.Networks...) {
			for _, source := range sources {
				allowed[joinSpans(source, network)] = ""
			}
		}
	}
	// checkDockerBridges has already confined the packets of managed bridges. Without that check, a name with the prefix
	// of managed bridges exempts only the traffic within such bridges.
	fromBridge := b.fromManagedBridge()
	if b.Docker == nil {
		fromBridge = slices.Concat(fromBridge, b.toManagedBridge())
	}
	list := []rules.Rule{
		rule("pass packets from this node's containers", fromContainers(), rules.Return()),
		rule("pass packets from managed bridges", fromBridge, rules.Return()),
		rule("pass packets from the cluster's members", rules.In(set(memberSet, ingress.Members), rules.Source), rules.Return()),
	}
	toOthers := slices.Concat(notToContainers(), rules.Destination.Outside(b.Subnet), rules.NotIn(set(remoteSet, ingress.Remote), rules.Destination))
	list = append(list, b.unlessToManagedBridge("pass packets that are not for containers or WireGuard clients", toOthers, rules.Return())...)
	list = append(list,
		rule("pass replies", reply(), rules.Return()),
		rule("pass connections to published ports", toPublishedPort(), rules.Return()))
	if b.Tunnel != "" {
		list = append(list,
			rule("pass packets from the tunnel", in(b.Tunnel), rules.Return()),
			rule("pass packets from the containers' foreign interfaces to nodes", rules.In(b.nodeAddrs(), rules.Destination), b.fromForeignLink(), rules.Return()))
	}
	list = append(list,
		rule("pass the containers of other CNI plugins", rules.Source.Within(b.Subnet), b.inCluster(rules.Destination), rules.ConnStatus.Lacks(rules.StatusTranslated), rules.Return()),
		rule("pass ICMP errors", rules.ConnState.Has(rules.StateRelated), rules.Return()),
		rule("pass packets to networks with allow-from any", rules.In(set(openSet, ingress.Open), rules.Destination), rules.Return()),
		rule("pass sources in the network's allow-from", rules.In(allowedSet, rules.Source, rules.Destination), rules.Return()),
		rule("pass allowed sources to the default network on other nodes", notToContainers(), rules.NotIn(set(ingressNamedSet, ingress.Named), rules.Destination),
			rules.In(set(defaultSourceSet, ingress.DefaultSources), rules.Source), rules.Return()),
		rule("drop sources that are not in allow-from", deny()))
	return oneRule("check sources against allow-from", b.ip.jumpIPv4(layout.AllowFrom, list...))
}

// dropForgedOwnSources lets checkAllowFrom trust a source in this node's subnet. A plugin such as ptp puts those addresses
// behind interfaces that only their routes identify. Older kernels check the reverse path only in the prerouting hook.
func (b *builder) dropForgedOwnSources() []rules.Rule {
	if b.Ingress == nil {
		return nil
	}
	claimsOwnSource := slices.Concat(rules.Source.Within(b.Subnet), notFromContainers(), b.inCluster(rules.Destination))
	if b.Tunnel != "" { // WireGuard has checked the source.
		claimsOwnSource = slices.Concat(claimsOwnSource, notIn(b.Tunnel))
	}
	return ipv4Only(rule("drop forged sources in this node's subnet", claimsOwnSource, rules.NoReversePath(), deny()))
}

// fromMember is the condition under which a shortcut may skip the --allow-from check. An IPv4 packet must come from
// Ingress.Members, because those sources are always allowed. If Node.Ingress is nil, every source is allowed, so the
// condition is empty.
func (b *builder) fromMember() rules.Expr {
	if b.Ingress == nil {
		return nil
	}
	return rules.ForIPv4(rules.In(memberSet, rules.Source))
}

func parseIngress(have rules.Elements) *Ingress {
	if _, exists := have[allowedSet]; !exists {
		return nil
	}
	ingress := &Ingress{
		Members: prefixesIn(have[memberSet]), Remote: prefixesIn(have[remoteSet]), Open: prefixesIn(have[openSet]),
		Named: prefixesIn(have[ingressNamedSet]), DefaultSources: prefixesIn(have[defaultSourceSet]),
	}
	for _, pair := range rangesIn(have[allowedSet], 2) {
		ingress.Allowed = append(ingress.Allowed, Allowance{Sources: pair[0].prefixes(), Networks: pair[1].prefixes()})
	}
	return ingress
}
