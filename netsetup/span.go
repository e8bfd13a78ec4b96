package netsetup

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/rules"
)

// span is a range: the first and the last that belongs to it.
type span [2][]byte

func spanOf(p netip.Prefix) span { return span{p.Addr().AsSlice(), lastOf(p).AsSlice()} }

// joinSpans is the key of a range in several parts.
func joinSpans(parts []span) string {
	var first, last [][]byte
	for _, s := range parts {
		first, last = append(first, s[0]), append(last, s[1])
	}
	return rules.RangeKey(rules.Key(first...), rules.Key(last...))
}

// splitSpans is the inverse of joinSpans; each part fills four bytes.
func splitSpans(key string) (parts []span) {
	first, last := rules.SplitRange(key)
	for i := 0; i+4 <= len(first); i += 4 {
		parts = append(parts, span{[]byte(first[i : i+4]), []byte(last[i : i+4])})
	}
	return parts
}

// prefixOf is the inverse of spanOf.
func prefixOf(s span) netip.Prefix {
	first, _ := netip.AddrFromSlice(s[0])
	last, _ := netip.AddrFromSlice(s[1])
	for bits := range 33 {
		if p := netip.PrefixFrom(first, bits); p == p.Masked() && lastOf(p) == last {
			return p
		}
	}
	return netip.Prefix{}
}

// lastOf is the last address of p.
func lastOf(p netip.Prefix) netip.Addr {
	a := p.Masked().Addr().As4()
	for i := range a {
		a[i] |= byte(0xff >> max(0, min(8, p.Bits()-8*i)))
	}
	return netip.AddrFrom4(a)
}

func spansOf(prefixes ...netip.Prefix) (spans []span) {
	for _, p := range prefixes {
		spans = append(spans, spanOf(p.Masked()))
	}
	return spans
}

// rangeKeys returns the elements of a set of address ranges. The spans must not overlap.
func rangeKeys(spans []span) map[string]string {
	keys := make(map[string]string, len(spans))
	for _, s := range spans {
		keys[joinSpans([]span{s})] = ""
	}
	return keys
}

// mergeSpans sorts ranges of IPv4 addresses and joins those that overlap or touch.
func mergeSpans(spans []span) (merged []span) {
	number := func(addr []byte) uint64 { return uint64(binary.BigEndian.Uint32(addr)) }
	slices.SortFunc(spans, func(a, b span) int { return bytes.Compare(a[0], b[0]) })
	for _, s := range spans {
		switch last := len(merged) - 1; {
		case last < 0 || number(s[0]) > number(merged[last][1])+1:
			merged = append(merged, s)
		case number(s[1]) > number(merged[last][1]):
			merged[last][1] = s[1]
		}
	}
	return merged
}
