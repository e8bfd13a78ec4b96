package noderules

import (
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestMergedSpans: the result covers the same addresses, and its ranges neither overlap nor touch.
func TestMergedSpans(t *testing.T) {
	t.Parallel()
	addr := func(b []byte) netip.Addr { return netip.AddrFrom4([4]byte(b)) }
	rapid.Check(t, func(t *rapid.T) {
		list := rapid.SliceOf(rapid.Custom(func(t *rapid.T) netip.Prefix {
			return netip.PrefixFrom(addr([]byte{255, 255, 255, rapid.Byte().Draw(t, "address")}), rapid.IntRange(25, 32).Draw(t, "bits"))
		})).Draw(t, "prefixes")
		merged := mergedSpans(list...)
		for _, s := range merged {
			if again := mergedSpans(s.prefixes()...); !reflect.DeepEqual(again, []span{s}) {
				t.Fatalf("the prefixes of %v cover %v", s, again)
			}
		}
		for i := 1; i < len(merged); i++ {
			if addr(merged[i][0]).Prev().Compare(addr(merged[i-1][1])) <= 0 {
				t.Fatalf("%v touches %v", merged[i-1], merged[i])
			}
		}
		for a := addr([]byte{255, 255, 255, 0}); a.IsValid(); a = a.Next() {
			want := slices.ContainsFunc(list, func(p netip.Prefix) bool { return p.Contains(a) })
			if got := slices.ContainsFunc(merged, func(s span) bool { return addr(s[0]).Compare(a) <= 0 && a.Compare(addr(s[1])) <= 0 }); got != want {
				t.Fatalf("%s is covered: %t, want %t", a, got, want)
			}
		}
	})
}
