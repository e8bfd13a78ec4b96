package reach

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"stellar.io/stellar/ipam"
)

func TestRemovedSubnets(t *testing.T) {
	f := newFixture(t)
	want := func(want string) {
		t.Helper()
		f.update()
		if got, err := loadApplied(f.file); err != nil || fmt.Sprint(got.Removed) != want {
			t.Fatalf("%v, %v; want %s", got.Removed, err, want)
		}
		saved, err := SavedSubnets(f.file)
		for _, p := range []string{"172.31.240.0/26", "172.16.4.0/22"} {
			if !slices.Contains(saved, netip.MustParsePrefix(p)) {
				t.Fatalf("the saved subnets lack %s: %v, %v", p, saved, err)
			}
		}
	}
	own := []netip.Prefix{netip.MustParsePrefix("172.31.240.0/26")}
	f.own = own
	want("[]")
	f.own = nil
	want("[172.31.240.0/26]")

	f.restart() // the node is removed while the agent is stopped
	f.do(ipam.RemoveNode{Node: nodeID("b"), Force: true})
	want("[172.31.240.0/26 172.16.4.0/22]")

	f.own = own
	want("[172.16.4.0/22]")
}

func TestRemovedSubnetsAreLimited(t *testing.T) {
	t.Parallel()
	var a applied
	for i := range maxRemoved + 1 {
		a.Own = append(a.Own, netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(i >> 8), byte(i), 0}), 24))
	}
	if got := a.removedAfter(nil, nil); len(got) != maxRemoved || got[0] != a.Own[1] {
		t.Errorf("%d subnets, from %s", len(got), got[0])
	}
}
