package holder

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/ipam"
)

// recordHooks restarts the node with hooks that append to the returned list.
func (n *node) recordHooks() *[]string {
	var calls []string
	n.onUnused = func(o ipam.Owner, _ netip.Addr) { calls = append(calls, "unused "+o.ID) }
	n.onBind = func(o ipam.Owner, _ netip.Addr) { calls = append(calls, "bind "+o.ID) }
	n.restart()
	return &calls
}

// TestHooksSurviveCrash checks that Adopt reports the addresses of released leases and stopped containers, and no others.
func TestHooksSurviveCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, newFakeStore(t, 24))
		calls := n.recordHooks()
		for _, id := range []string{"released", "running", "stopped"} {
			n.mustBind(id, "")
		}
		ipamOnly := ipam.Owner{Kind: ipam.OwnerCNI, Namespace: "net", ID: "pod", Interface: "eth0"}
		if _, err := n.Bind(t.Context(), BindRequest{Owner: ipamOnly}); err != nil {
			t.Fatal(err)
		}
		n.mustRelease("released")
		live := n.lives("running")
		n.kill()

		*calls = nil
		if err := n.start(live...); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff([]string{"unused released", "unused stopped"}, slices.Sorted(slices.Values(*calls))); diff != "" {
			t.Errorf("calls (-want +got):\n%s", diff)
		}
	})
}

// TestHooksWithoutLeader checks that a released address is reported before its next bind, whatever became of the first bind's proposal.
func TestHooksWithoutLeader(t *testing.T) {
	for _, f := range []fault{noLeader, lost, replyLost, late} {
		t.Run(f.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t, newFakeStore(t, 24))
				calls := n.recordHooks()
				n.store.setFault(always(f))
				a := n.mustBind("first", "").Addr.String()
				n.mustRelease("first")
				n.mustBind("second", a)
				if diff := cmp.Diff([]string{"bind first", "unused first", "bind second"}, *calls); diff != "" {
					t.Errorf("calls (-want +got):\n%s", diff)
				}
			})
		})
	}
}

// TestBurstSharesCommits checks that the releases of a burst share their commits, and that a later release is prompt again.
func TestBurstSharesCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const containers, apart = 40, 25 * time.Millisecond
		n := newNode(t, newFakeStore(t, 24))
		for i := range containers + 1 {
			n.mustBind(fmt.Sprint("c", i), "")
		}
		before := n.store.proposals()
		for i := range containers {
			n.mustRelease(fmt.Sprint("c", i))
			time.Sleep(apart)
		}
		time.Sleep(time.Second)
		limit := burstRounds + int(containers*apart/burstInterval) + 1
		if got := n.store.proposals() - before; got > limit {
			t.Errorf("%d releases took %d commits, want at most %d", containers, got, limit)
		}

		before = n.store.proposals()
		n.mustRelease(fmt.Sprint("c", containers))
		time.Sleep(burstInterval / 2)
		if n.store.proposals() == before {
			t.Error("a release after the burst was delayed")
		}
	})
}
