package firewall

import (
	"fmt"
	"net/netip"

	"stellar.io/stellar/internal/base/cause"
)

// XfrmPolicy is an IPsec policy for all packets from Src to Dst.
type XfrmPolicy struct {
	Src, Dst  netip.Prefix
	Direction string // in, out or fwd
	Priority  int    // the lowest number wins
}

// Except returns a fix that exempts packets from src to dst from the blocking policy p. Other packets stay blocked.
// src and dst must overlap the policy's prefixes.
func (p XfrmPolicy) Except(src, dst netip.Prefix) cause.Fix {
	return cause.Fix{Text: p.exceptCommand(src, dst), Caveat: cause.ForeignObjectCaveat("IPsec policy")}
}

func (p XfrmPolicy) exceptCommand(src, dst netip.Prefix) string {
	selector := func(src, dst netip.Prefix) string { return fmt.Sprintf("src %s dst %s dir %s", src, dst, p.Direction) }
	src, dst = narrower(p.Src, src), narrower(p.Dst, dst)
	if src == p.Src && dst == p.Dst {
		return asRoot("ip xfrm policy delete " + selector(src, dst))
	}
	allow := fmt.Sprintf("ip xfrm policy add %s action allow priority %d", selector(src, dst), max(p.Priority-1, 0))
	if p.Priority > 0 {
		return asRoot(allow)
	}
	return asRoot(fmt.Sprintf("ip xfrm policy update %s action block priority 1", selector(p.Src, p.Dst)), allow)
}

// Overrides reports whether p takes precedence over the other policy for all packets from src to dst.
func (p XfrmPolicy) Overrides(other XfrmPolicy, src, dst netip.Prefix) bool {
	covers := func(outer, inner netip.Prefix) bool { return outer.Bits() <= inner.Bits() && outer.Overlaps(inner) }
	comesFirst := p.Direction == other.Direction && p.Priority < other.Priority
	return comesFirst && covers(p.Src, narrower(other.Src, src)) && covers(p.Dst, narrower(other.Dst, dst))
}

func narrower(a, b netip.Prefix) netip.Prefix {
	if a.Bits() >= b.Bits() {
		return a
	}
	return b
}
