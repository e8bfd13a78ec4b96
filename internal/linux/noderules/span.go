package noderules

import (
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"stellar.io/stellar/internal/linux/rules"
)

// span is an inclusive range of addresses, ports or protocols: its first and its last value.
type span [2][]byte

func spanOf(p netip.Prefix) span {
	return span{p.Masked().Addr().AsSlice(), netipx.PrefixLastIP(p).AsSlice()}
}

// spansOf returns one span for each prefix that lies in no other prefix of the list.
func spansOf(prefixes ...netip.Prefix) (spans []span) {
	for _, p := range Outermost(prefixes) {
		spans = append(spans, spanOf(p))
	}
	return spans
}

// mergedSpans is like spansOf, but also joins adjacent prefixes.
func mergedSpans(prefixes ...netip.Prefix) (merged []span) {
	number := binary.BigEndian.Uint32
	for _, s := range spansOf(prefixes...) {
		if last := len(merged) - 1; last >= 0 && number(s[0]) == number(merged[last][1])+1 {
			merged[last][1] = s[1]
		} else {
			merged = append(merged, s)
		}
	}
	return merged
}

// addresses returns a span of addresses as a range.
func (s span) addresses() netipx.IPRange {
	first, _ := netip.AddrFromSlice(s[0])
	last, _ := netip.AddrFromSlice(s[1])
	return netipx.IPRangeFrom(first, last)
}

// prefixes returns the fewest prefixes that cover exactly a span of addresses.
func (s span) prefixes() []netip.Prefix { return s.addresses().Prefixes() }

// prefix is the inverse of spanOf. It returns the zero prefix if the span is not a single prefix.
func (s span) prefix() netip.Prefix {
	p, _ := s.addresses().Prefix()
	return p
}

// joinSpans returns the key of an element in a set of ranges, with one span for each field of the key.
func joinSpans(fields ...span) string {
	var first, last [][]byte
	for _, s := range fields {
		first, last = append(first, s[0]), append(last, s[1])
	}
	return rules.RangeKey(rules.Key(first...), rules.Key(last...))
}

// splitSpans is the inverse of joinSpans. Each field is padded to four bytes.
func splitSpans(key string) (fields []span) {
	first, last := rules.SplitRange(key)
	for i := 0; i+4 <= len(first); i += 4 {
		fields = append(fields, span{[]byte(first[i : i+4]), []byte(last[i : i+4])})
	}
	return fields
}

// rangesIn decodes the elements of an interval set, in sorted order. Each element becomes one span per field, such as a
// source range and a destination range. Elements that do not have exactly the given number of fields are skipped.
func rangesIn(elements map[string]string, fields int) (ranges [][]span) {
	for _, key := range slices.Sorted(maps.Keys(elements)) {
		if spans := splitSpans(key); len(spans) == fields {
			ranges = append(ranges, spans)
		}
	}
	return ranges
}

// prefixesIn returns the elements of a set of address ranges as sorted prefixes.
func prefixesIn(elements map[string]string) (prefixes []netip.Prefix) {
	for _, fields := range rangesIn(elements, 1) {
		prefixes = append(prefixes, fields[0].prefixes()...)
	}
	return prefixes
}

// prefixKey returns the key of a prefix in a hash set: its first and its last address.
func prefixKey(p netip.Prefix) string { return joinSpans(spanOf(p)) }

// Outermost returns the sorted prefixes that lie in no other prefix of the list.
func Outermost(prefixes []netip.Prefix) (outer []netip.Prefix) {
	for _, p := range slices.SortedFunc(slices.Values(prefixes), netip.Prefix.Compare) {
		if len(outer) == 0 || !outer[len(outer)-1].Overlaps(p) {
			outer = append(outer, p.Masked())
		}
	}
	return outer
}

// supernet returns the smallest prefix that contains all prefixes of a non-empty list. A rule compares an address with
// the supernet of a set before it searches the set, so that unrelated packets skip the search.
func supernet(prefixes ...netip.Prefix) netip.Prefix {
	wide := prefixes[0].Masked()
	for _, p := range prefixes {
		for wide.Bits() > 0 && (wide.Bits() > p.Bits() || !wide.Contains(p.Addr())) {
			wide = netip.PrefixFrom(wide.Addr(), wide.Bits()-1).Masked()
		}
	}
	return wide
}

// nearby matches if an address is in the supernet of the prefixes.
func nearby(addr rules.Value, prefixes ...netip.Prefix) rules.Expr {
	if wide := supernet(prefixes...); wide.Bits() > 0 {
		return addr.Within(wide)
	}
	return nil
}

func single(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }
