// Package firewall says what the packet filters of one network namespace do to a
// packet, from what nft and iptables list. It is pure: it reads text and decides;
// who asks the programs is another package's matter.
//
// The packet is known by its addresses and interfaces, and no further: not by its
// protocol, ports, marks. So a rule's match is one of four: it does not match; it
// matches; it matches a part of such packets (one port, one in ten); or it cannot
// be judged from here (a mark, an extension). A drop is certain only when every
// packet of the kind that no earlier rule has accepted meets it, and a doubt is
// reported as one.
package firewall

import (
	"cmp"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/cause"
)

// Packet is what is known of a packet. Its addresses decide whether it is IPv4 or IPv6.
type Packet struct {
	In, Out string // interfaces; "" where it has none yet or any more
	// Src may be zero. The packet then stands for all sources, and a drop is certain only if no source is exempt.
	Src, Dst netip.Addr
	// Groups are the groups of interfaces, as far as they are known.
	Groups map[string]uint32
	// SrcMAC and DstMAC are known inside a bridge; empty: not known.
	SrcMAC, DstMAC string
	ARP            bool // it asks for the hardware address of Dst
	// Cluster are prefixes of containers. A command that mends a firewall accepts the first
	// one that contains an address of the packet, instead of that address alone.
	Cluster []netip.Prefix
	// AnyDestination: Dst stands for all addresses outside the cluster, and so does that command.
	AnyDestination bool
	// AnySource makes that command open Port for all sources, at all addresses of the host. If the rule that drops the packet
	// is a ban of Src, the command only exempts Src and OtherSources from that ban.
	AnySource bool
	// OtherSources are further addresses for which such a command opens Port.
	OtherSources []netip.Addr
	// BothProtocols makes that command open Port for TCP and UDP.
	BothProtocols bool
	// FixedAddresses means that Src and Dst do not change by themselves, so that a rule may name them without a caveat.
	FixedAddresses bool
	// Tunnel is the interface of Stellar's tunnel, or "" if it is not known.
	Tunnel string
	// Established: it answers one that went the other way.
	Established bool
	// Protocol is tcp or udp, and Port where it goes; "": it stands for packets of all
	// protocols.
	Protocol string
	Port     uint16
	// LastPort makes a command that mends a firewall open all ports from Port to LastPort. It may be 0.
	LastPort uint16
	// DNS: it is a container's query to its node, and stands for those of all containers in Cluster, by UDP and TCP.
	DNS bool
	// Published: it came to a published port, so its destination has been translated.
	Published bool
	// HostPorts are the published ports; it came to the first.
	HostPorts PortRange
	// Label is the conntrack label of a connection to a forwarded port or through an exit; 0: it has none.
	Label int
}

// opensConnection reports whether the packet is the first one of a connection to a known port.
func (p Packet) opensConnection() bool { return p.Port != 0 && !p.Established }

// family returns the packet's nftables family: ip or ip6.
func (p Packet) family() string {
	if p.Src.Is6() || p.Dst.Is6() {
		return "ip6"
	}
	return "ip"
}

// Hook is a place where the kernel shows packets to the filters.
type Hook struct {
	Family string // "ip" (IPv4 or IPv6, as the packet is), "bridge", "arp" or "netdev"
	Name   string // prerouting, input, forward, output, postrouting, ingress, egress
}

// Finding is a rule, or a policy, that takes packets away.
type Finding struct {
	// Certain: it takes all packets of the kind that no earlier rule accepts. If not,
	// it takes some, or may take them.
	Certain bool
	Verdict string // drop or reject
	Where   string // "nftables chain inet filter forward", with the program that manages it
	Rule    string // as its program lists it
	// Fix is a command that lets the packet pass, and as few others as possible.
	Fix cause.Fix
	// IsBan means that the rule singles out the packet's source, as a deny rule or a ban program does.
	IsBan bool
}

// Ruleset is all that filters packets in one namespace.
type Ruleset struct {
	Chains []*Chain
	// Doubts say what could not be read.
	Doubts []string
	// Partial are the tables of iptables-nft that have chains which only nft can list.
	Partial []string
	// IptablesFile is the file from which the host loads iptables' rules at boot. It is empty if that is not known.
	IptablesFile string

	dnsPort uint16 // the port to which NAT sends queries for Stellar's DNS server; 0 if they keep port 53
	// ipsets holds the results of ResolveIPSets. A match on an address that has no entry cannot be evaluated.
	ipsets map[ipsetEntry]bool
}

// Chain is a chain of rules; one with a Hook is where packets come in.
type Chain struct {
	Program string // what lists and changes it: nft, or iptables or ip6tables with -nft or -legacy
	Family  string // of its table: ip, ip6, inet, bridge, arp, netdev
	Table   string
	Name    string
	Type    string // filter, nat or route
	Hook    string
	Prio    int
	// Devices are the interfaces of a netdev chain; none: not known.
	Devices []string
	Policy  string
	Rules   []Rule

	sets map[string][]value
	maps map[string][]entry
}

// Rule is one rule.
type Rule struct {
	Text    string
	Handle  int // of nftables
	matches []match
	lookup  *lookup // of a vmap, also a named one, or of a translation
	vmap    bool    // lookup is a verdict map
	verdict verdict
}

// Masquerades reports whether the rule's action is "masquerade".
func (r Rule) Masquerades() bool { return r.verdict.kind == "masquerade" }

// verdict of a rule.
type verdict struct {
	kind   string // accept, drop, reject, return, jump, goto, masquerade, snat, dnat, redirect, "": goes on
	target string // a chain, or the address of dnat
}

// match is one condition.
type match struct {
	key    string // "iifname", "ip saddr", …; "": cannot be judged
	negate bool
	values []value
	// part: it selects by what a packet is not known by, such as a port.
	part bool
	// protocol is what the packet must be for the rule to look at it: ip, ip6, inet (either),
	// arp or "", anything.
	protocol string
	// parts are those of a concatenation, which has no key.
	parts []match
	// sourceSet is the ipset in which the match looks up the source address. Such a match has no key.
	sourceSet string
}

// keyDestinationSet is the key of a match of the destination against an ipset.
const keyDestinationSet = "ipset dst"

// The keys of matches that are evaluated only for the first packet of a connection to a known port.
const (
	keyFirstPacket = "tcp syn" // the TCP flags
	keyRate        = "rate"    // a rate limit; whether a packet matches it is uncertain
)

// withExtensionHeader is the protocol of a match on an IPv6 extension header, which no Packet has.
const withExtensionHeader = "exthdr"

// value is a word, an address or a block, of which the one that is set counts.
type value struct {
	word   string
	block  netip.Prefix
	lo, hi netip.Addr
	parts  *[]value // of a concatenation
}

// outcome of comparing a packet with a match.
type outcome int

const (
	no outcome = iota
	doubtful
	part
	yes
)

// Append adds what another program lists.
func (r *Ruleset) Append(other Ruleset) {
	r.Chains = append(r.Chains, other.Chains...)
	r.Doubts = append(r.Doubts, other.Doubts...)
	r.Partial = append(r.Partial, other.Partial...)
	r.dnsPort = cmp.Or(r.dnsPort, other.dnsPort)
}

// AppendSaved adds what iptables lists to what nft lists. Of a chain that both list, packets meet
// the one of iptables, which shows its extensions.
func (r *Ruleset) AppendSaved(saved Ruleset) {
	for _, c := range r.Chains {
		if saved.chain(&Chain{Program: c.Family + "tables-nft", Family: c.Family, Table: c.Table}, c.Name) != nil {
			c.Hook = ""
		}
	}
	r.Append(saved)
}

// at returns the chains of a hook in the order in which packets meet them.
func (r Ruleset) at(h Hook, p Packet) []*Chain {
	var out []*Chain
	for _, c := range r.Chains {
		if c.Hook != h.Name || !familyMatches(c.Family, h.Family, p) {
			continue
		}
		if len(c.Devices) > 0 && !slices.Contains(c.Devices, p.In) && !slices.Contains(c.Devices, p.Out) {
			continue
		}
		out = append(out, c)
	}
	slices.SortStableFunc(out, func(a, b *Chain) int { return cmp.Compare(a.Prio, b.Prio) })
	return out
}

func familyMatches(table, hook string, p Packet) bool {
	if hook == "ip" {
		return table == "inet" || table == p.family()
	}
	return table == hook
}

func (r Ruleset) chain(like *Chain, name string) *Chain {
	for _, c := range r.Chains {
		if c.Program == like.Program && c.Family == like.Family && c.Table == like.Table && c.Name == name {
			return c
		}
	}
	return nil
}

// Judge returns what takes the packet away at a hook, the first that it meets first.
// After a certain one nothing more is looked for.
func (r Ruleset) Judge(h Hook, p Packet) []Finding {
	var out []Finding
	for _, c := range r.at(h, p) {
		out = append(out, r.walk(c, h, p).found...)
		if slices.ContainsFunc(out, func(f Finding) bool { return f.Certain }) {
			break
		}
	}
	return out
}

// Rewrite is a rule that changes a packet's source address.
type Rewrite struct {
	Certain bool
	Where   string
	Rule    string
	Fix     cause.Fix // exempts the packet
}

// Rewrites returns the rules at postrouting that change the source of the packet,
// the first that applies certainly last.
func (r Ruleset) Rewrites(p Packet) []Rewrite {
	var out []Rewrite
	h := Hook{Family: "ip", Name: "postrouting"}
	for _, c := range r.at(h, p) {
		if c.Type != "nat" {
			continue
		}
		w := walk{rules: r, hook: h, packet: p}
		w.chain(c, everything)
		for _, f := range w.rewrites {
			out = append(out, f)
			if f.Certain {
				return out
			}
		}
	}
	return out
}
