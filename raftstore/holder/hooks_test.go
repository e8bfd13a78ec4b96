package holder

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// TestHooksSurviveCrash checks that a released address is reported again after a crash, before it can be bound.
//
// A round that replicates the release restarts the cool-down and calls OnCool once more. Run's first round is due at
// once, so the test lets that round end before the release, and starts no Run after the crash.
func TestHooksSurviveCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, newFakeStore(t, 24))
		var calls []string
		n.onCool = func(a netip.Addr) { calls = append(calls, "cool "+a.String()) }
		n.onBind = func(a netip.Addr) { calls = append(calls, "bind "+a.String()) }
		n.restart()
		synctest.Wait()

		a := n.mustBind("first", "").Addr.String()
		n.mustRelease("first")
		n.kill()

		n.disk = &diskFS{}
		var err error
		n.Holder, err = Open(n.config())
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		if err := n.Adopt(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		n.mustBind("second", a)
		if diff := cmp.Diff([]string{"bind " + a, "cool " + a, "cool " + a, "bind " + a}, calls); diff != "" {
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
				var calls []string
				n.onCool = func(netip.Addr) { calls = append(calls, "unused") }
				n.onBind = func(netip.Addr) { calls = append(calls, "bind") }
				n.restart()
				n.store.setFault(always(f))
				a := n.mustBind("first", "").Addr.String()
				n.mustRelease("first")
				n.mustBind("second", a)
				if diff := cmp.Diff([]string{"bind", "unused", "bind"}, calls); diff != "" {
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
