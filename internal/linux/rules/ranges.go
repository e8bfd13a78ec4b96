package rules

import (
	"bytes"
	"maps"
	"net/netip"
	"slices"

	"github.com/google/nftables"
)

// RangeKey is the key, in a set of ranges, of all from first to last. Where keys have several
// parts, each is joined by Key, and each part is a range of its own.
func RangeKey[T string | []byte](first, last T) string { return string(first) + string(last) }

// SplitRange is the inverse of RangeKey.
func SplitRange(key string) (first, last string) { return key[:len(key)/2], key[len(key)/2:] }

// To the kernel a range of addresses is two elements: the first one, and the one behind the
// last, marked as an end. Where two ranges touch, an end and a beginning have one address.
// A range in several parts is one element.

// bounds are the kernel's elements for ranges, in the order in which it takes them.
func bounds(set Set, ranges map[string]string) (list []nftables.SetElement) {
	for _, key := range slices.Sorted(maps.Keys(ranges)) {
		first, last := SplitRange(key)
		e := nftables.SetElement{Key: []byte(first), Val: []byte(ranges[key])}
		if len(set.Key) > 1 {
			e.KeyEnd = []byte(last)
			list = append(list, e)
			continue
		}
		list = append(list, e)
		a, _ := netip.AddrFromSlice([]byte(last))
		if end := a.Next(); end.IsValid() { // behind the last address there is none
			list = append(list, nftables.SetElement{Key: end.AsSlice(), IntervalEnd: true})
		}
	}
	return list
}

// rangesOf is the inverse of bounds, whatever the order.
func rangesOf(list []nftables.SetElement) map[string]string {
	var ends []netip.Addr
	for _, e := range list {
		if end, ok := netip.AddrFromSlice(e.Key); ok && e.IntervalEnd {
			ends = append(ends, end)
		}
	}
	slices.SortFunc(ends, netip.Addr.Compare)
	ranges := make(map[string]string, len(list))
	for _, e := range list {
		last := bytes.Repeat([]byte{0xff}, len(e.Key))
		switch first, ok := netip.AddrFromSlice(e.Key); {
		case e.IntervalEnd:
			continue
		case e.KeyEnd != nil:
			last = e.KeyEnd
		case ok:
			if i, _ := slices.BinarySearchFunc(ends, first.Next(), netip.Addr.Compare); i < len(ends) {
				last = ends[i].Prev().AsSlice()
			}
		}
		ranges[RangeKey(e.Key, last)] = string(e.Val)
	}
	return ranges
}
