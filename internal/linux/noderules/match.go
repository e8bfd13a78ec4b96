package noderules

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/rules"
)

// Frequently evaluated rules should test an address first. The kernel compares an address several times faster than it
// compares an interface name or searches a set.

var (
	anyAddress = netip.MustParsePrefix("0.0.0.0/0")
	loopback   = netip.MustParsePrefix("127.0.0.0/8")
	localhost  = netip.MustParseAddr("127.0.0.1")

	udpAndTCP = []byte{unix.IPPROTO_UDP, unix.IPPROTO_TCP}
)

func rule(comment string, parts ...rules.Expr) rules.Rule { return rules.NewRule(comment, parts...) }

// oneRule returns a list with a single rule.
func oneRule(comment string, parts ...rules.Expr) []rules.Rule {
	return []rules.Rule{rule(comment, parts...)}
}

// ipv4Only returns copies of the given rules, restricted to IPv4. No IPv6 rules are generated from the copies.
func ipv4Only(list ...rules.Rule) (restricted []rules.Rule) {
	for _, r := range list {
		restricted = append(restricted, rule(r.Comment, rules.Only(rules.IPv4), r.Expr))
	}
	return restricted
}

// deny counts a packet and drops it.
func deny() rules.Expr { return slices.Concat(rules.Count(), rules.Drop()) }

// EncodedLinkGroup returns LinkGroup as four bytes in host byte order, which is the format that nftables rules need.
func EncodedLinkGroup() []byte { return binary.NativeEndian.AppendUint32(nil, LinkGroup) }

func fromContainers() rules.Expr    { return rules.InGroup.Is(EncodedLinkGroup()...) }
func toContainers() rules.Expr      { return rules.OutGroup.Is(EncodedLinkGroup()...) }
func notFromContainers() rules.Expr { return rules.InGroup.Not(EncodedLinkGroup()...) }
func notToContainers() rules.Expr   { return rules.OutGroup.Not(EncodedLinkGroup()...) }

func in(ifname string) rules.Expr     { return rules.InName.Is(rules.Name(ifname)...) }
func out(ifname string) rules.Expr    { return rules.OutName.Is(rules.Name(ifname)...) }
func notIn(ifname string) rules.Expr  { return notNamed(rules.InName, ifname) }
func notOut(ifname string) rules.Expr { return notNamed(rules.OutName, ifname) }

// notNamed matches all interfaces except one. An empty name adds no condition, because nft(8) cannot load an empty name.
func notNamed(v rules.Value, ifname string) rules.Expr {
	if ifname == "" {
		return nil
	}
	return v.Not(rules.Name(ifname)...)
}

func fromAddr(a netip.Addr) rules.Expr { return rules.Source.Is(a.AsSlice()...) }
func toAddr(a netip.Addr) rules.Expr   { return rules.Destination.Is(a.AsSlice()...) }

// inside matches packets whose source and destination are both in p.
func inside(p netip.Prefix) rules.Expr {
	return slices.Concat(rules.Source.Within(p), rules.Destination.Within(p))
}

func toPort(protocol byte, port uint16) rules.Expr {
	return slices.Concat(rules.Protocol.Is(protocol), rules.DestPort.Is(bigEndian(port)...))
}

// request matches the packets of the side that has opened the connection, and reply matches the other side's packets.
func request() rules.Expr { return rules.ConnDirection.Is(0) }
func reply() rules.Expr   { return rules.ConnDirection.Is(1) }

// translated matches both directions of a connection with destination NAT.
func translated() rules.Expr { return rules.ConnStatus.Has(rules.StatusTranslated) }

func bigEndian(v uint16) []byte { return binary.BigEndian.AppendUint16(nil, v) }
