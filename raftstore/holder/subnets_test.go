package holder

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"

	"stellar.io/stellar/ipam"
)

// TestTwoSubnets: the holders of a node's subnets in two networks share the journal, and each
// finds its own leases and reservations after a restart, whichever adopts first.
func TestTwoSubnets(t *testing.T) { synctest.Test(t, testTwoSubnets) }

func testTwoSubnets(t *testing.T) {
	store := newTwoNetworkStore(t)
	staging := slices.Collect(store.state.SubnetsOf(testNode))[1]
	first := &node{t: t, store: store, dir: tempDir(t)}
	var second *node
	printer := func(n *node) netip.Addr { return lastAddr(n.fence.Subnet.Prefix).Prev() }
	start := func() {
		t.Helper()
		if err := first.start(); err != nil {
			t.Fatal(err)
		}
		h, err := first.OpenSubnet(staging)
		if err != nil {
			t.Fatal(err)
		}
		if err := h.Adopt(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		second = &node{t: t, Holder: h, cancel: cancel, done: make(chan error, 1)}
		go func() { second.done <- h.Run(ctx) }()
	}
	start()
	for _, n := range []*node{first, second} {
		n.mustBind("kept-"+n.fence.Subnet.Network, "")
		n.mustBind("released-"+n.fence.Subnet.Network, "")
		if err := n.Reserve(t.Context(), printer(n), "printer"); err != nil {
			t.Fatal(err)
		}
	}
	second.mustRelease("released-staging")
	seen := map[ipam.RequestID]bool{}
	for _, id := range store.sent() {
		if seen[id] && id != (ipam.RequestID{}) {
			t.Errorf("request %d was used twice", id.Seq)
		}
		seen[id] = true
	}
	store.setFault(always(noLeader))
	if l := second.mustBind("not-replicated", ""); !l.Provisional {
		t.Fatalf("bound without a leader: %+v", l)
	}
	want := [][]Lease{first.All(), second.All()}
	if len(want[0]) != 2 || len(want[1]) != 2 || want[1][0].Network != "staging" {
		t.Fatalf("leases are %+v", want)
	}
	second.stop()
	first.stop()

	start() // only the journal has the last lease; there still is no leader
	defer first.stop()
	defer second.stop()
	for i, n := range []*node{first, second} {
		if got := n.All(); !slices.EqualFunc(got, want[i], func(a, b Lease) bool { return a.Addr == b.Addr && a.Owner == b.Owner && a.Network == b.Network }) {
			t.Errorf("%s has %+v after a restart, want %+v", n.fence.Subnet, got, want[i])
		}
		n.mu.Lock()
		reserved := slices.Collect(maps.Keys(n.reserved))
		n.mu.Unlock()
		if !slices.Equal(reserved, []netip.Addr{printer(n)}) {
			t.Errorf("%s has the reservations %v", n.fence.Subnet, reserved)
		}
		if err := n.Check(); err != nil {
			t.Error(err)
		}
	}
}
