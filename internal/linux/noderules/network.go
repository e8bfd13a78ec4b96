package noderules

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/rules"
)

// These nftables sets store the networks and grants. With sets, the cost per packet does not grow with the number of
// networks.
//
// Networks are identified by address range. Numeric IDs would require a rule that combines the results of two map
// lookups, and nft(8) cannot list such a rule.
const (
	clusterSet  = "cluster"  // The addresses of all networks.
	namedSet    = "others"   // The addresses of the named networks.
	withinSet   = "within"   // Each pair of prefixes that belong to the same named network.
	prefixSet   = "prefixes" // Each prefix of a named network, as a prefixKey.
	internalSet = "internal" // The internal networks.
	subnetSet   = "subnets"  // This node's subnets.

	// grantSet holds the grants between named networks, keyed by source, destination, protocol and port. The default
	// network is not a single address range, so it cannot be part of a key. Its grants are stored in fromDefaultSet and
	// toDefaultSet instead.
	grantSet       = "grants"
	fromDefaultSet = "from-first"
	toDefaultSet   = "to-first"
	// joinedSet holds each pair of named networks that have a grant in either direction. joinedDefaultSet holds
	// the named networks that have a grant from or to the default network.
	joinedSet        = "joined"
	joinedDefaultSet = "joined-first"
)

// Networks lists the named networks, sorted by prefix, and the grants between all networks.
type Networks struct {
	Named  []Network
	Grants []Grant
}

// Network describes one prefix of a named network.
type Network struct {
	Prefix   netip.Prefix
	Subnet   netip.Prefix   // This node's part of Prefix, if it has one.
	Prefixes []netip.Prefix // All prefixes of the same network, sorted. They include Prefix.
	Internal bool           // The network's containers cannot connect to anything outside the cluster.
}

// Grant lets the containers in one prefix connect to the containers in another. Host.Range stands for the default network.
// No grant may cover another one, because the kernel refuses ranges that overlap.
type Grant struct {
	From, To netip.Prefix
	Protocol uint8  // Zero means all protocols.
	Port     uint16 // Zero means all ports.
}

// outsideRange returns the prefixes of the named networks that lie outside the cluster's range.
func (n Node) outsideRange() (prefixes []netip.Prefix) {
	for _, w := range n.Networks.Named {
		if !n.Range.Overlaps(w.Prefix) {
			prefixes = append(prefixes, w.Prefix)
		}
	}
	return prefixes
}

func (n Node) clusterPrefixes() []netip.Prefix { return append(n.outsideRange(), n.Range) }

func (n Node) subnets() []netip.Prefix {
	subnets := []netip.Prefix{n.Subnet}
	for _, w := range n.Networks.Named {
		if w.Subnet.IsValid() {
			subnets = append(subnets, w.Subnet)
		}
	}
	return subnets
}

// defaultOnlyPrefix widens this node's subnet as far as possible without overlapping a named network or leaving the
// cluster's range. Every address in the resulting prefix belongs to the default network.
func (n Node) defaultOnlyPrefix() netip.Prefix {
	for bits := n.Range.Bits(); bits < n.Subnet.Bits(); bits++ {
		p := netip.PrefixFrom(n.Subnet.Addr(), bits).Masked()
		if !slices.ContainsFunc(n.Networks.Named, func(w Network) bool { return w.Prefix.Overlaps(p) }) {
			return p
		}
	}
	return n.Subnet
}

func (b *builder) cluster() string { return b.ip.rangeSet(clusterSet, spansOf(b.clusterPrefixes()...)) }

func (b *builder) inCluster(addr rules.Value) rules.Expr    { return rules.In(b.cluster(), addr) }
func (b *builder) notInCluster(addr rules.Value) rules.Expr { return rules.NotIn(b.cluster(), addr) }

func (t *table) rangesOf(name string, key ...rules.Type) map[string]string {
	return t.set(rules.Set{Name: name, Key: key, Ranges: true})
}

// declareNetworks declares the sets that describe the networks.
func (b *builder) declareNetworks() {
	within := b.ip.rangesOf(withinSet, rules.IPv4Addr, rules.IPv4Addr)
	prefixes := b.ip.set(rules.Set{Name: prefixSet, Key: []rules.Type{rules.IPv4Addr, rules.IPv4Addr}})
	var named, internal []netip.Prefix
	for _, w := range b.Networks.Named {
		named = append(named, w.Prefix)
		prefixes[prefixKey(w.Prefix)] = ""
		for _, other := range w.Prefixes {
			within[joinSpans(spanOf(w.Prefix), spanOf(other))] = ""
		}
		if w.Internal {
			internal = append(internal, w.Prefix)
		}
	}
	b.ip.rangeSet(namedSet, mergedSpans(named...))
	b.ip.rangeSet(internalSet, spansOf(internal...))
	b.ip.rangeSet(subnetSet, spansOf(b.subnets()...))
}

// declareGrants declares the sets that describe the grants.
func (b *builder) declareGrants() {
	addr := rules.IPv4Addr
	grants := b.ip.rangesOf(grantSet, addr, addr, rules.Protocols, rules.Port)
	fromDefault := b.ip.rangesOf(fromDefaultSet, addr, rules.Protocols, rules.Port)
	toDefault := b.ip.rangesOf(toDefaultSet, addr, rules.Protocols, rules.Port)
	joined, joinedDefault := b.ip.rangesOf(joinedSet, addr, addr), b.ip.rangesOf(joinedDefaultSet, addr)
	for _, g := range b.Networks.Grants {
		from, to := spanOf(g.From), spanOf(g.To)
		protocol, port := span{{g.Protocol}, {g.Protocol}}, span{bigEndian(g.Port), bigEndian(g.Port)}
		if g.Protocol == 0 {
			protocol[1] = []byte{0xff}
		}
		if g.Port == 0 {
			port[1] = bigEndian(0xffff)
		}
		switch b.Range {
		case g.From:
			fromDefault[joinSpans(to, protocol, port)] = ""
			joinedDefault[joinSpans(to)] = ""
		case g.To:
			toDefault[joinSpans(from, protocol, port)] = ""
			joinedDefault[joinSpans(from)] = ""
		default:
			grants[joinSpans(from, to, protocol, port)] = ""
			joined[joinSpans(from, to)], joined[joinSpans(to, from)] = "", ""
		}
	}
}

// ParseNetworks reconstructs the networks from the set elements that Build returned. The caller must validate the
// result, because an address range that is not a CIDR prefix is decoded as the zero Prefix.
func ParseNetworks(clusterRange netip.Prefix, have rules.Elements) (n Networks) {
	subnets, internal := prefixesIn(have[subnetSet]), prefixesIn(have[internalSet])
	for _, pair := range rangesIn(have[withinSet], 2) {
		p := pair[0].prefix()
		if len(n.Named) == 0 || n.Named[len(n.Named)-1].Prefix != p {
			w := Network{Prefix: p, Internal: slices.Contains(internal, p)}
			if i := slices.IndexFunc(subnets, p.Overlaps); i >= 0 {
				w.Subnet = subnets[i]
			}
			n.Named = append(n.Named, w)
		}
		last := &n.Named[len(n.Named)-1]
		last.Prefixes = append(last.Prefixes, pair[1].prefix())
	}
	for _, f := range rangesIn(have[grantSet], 4) {
		n.Grants = append(n.Grants, parseGrant(f[0].prefix(), f[1].prefix(), f[2], f[3]))
	}
	for _, f := range rangesIn(have[fromDefaultSet], 3) {
		n.Grants = append(n.Grants, parseGrant(clusterRange, f[0].prefix(), f[1], f[2]))
	}
	for _, f := range rangesIn(have[toDefaultSet], 3) {
		n.Grants = append(n.Grants, parseGrant(f[0].prefix(), clusterRange, f[1], f[2]))
	}
	return n
}

// parseGrant builds a Grant from the fields of a set element. It reads only the start of each span. A span of all
// protocols or all ports starts at zero, which means "any" in a Grant.
func parseGrant(from, to netip.Prefix, protocol, port span) Grant {
	return Grant{From: from, To: to, Protocol: protocol[0][0], Port: binary.BigEndian.Uint16(port[0])}
}
