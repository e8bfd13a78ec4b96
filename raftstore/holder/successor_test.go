package holder

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/ipam"
)

// TestSuccessorOfProvisionalLease recreates a container several times while no bind is confirmed. Each successor must
// get the same address, and the replica must end up with the last owner, whenever the earlier binds are committed.
func TestSuccessorOfProvisionalLease(t *testing.T) {
	for _, f := range []fault{noLeader, lost, replyLost, late} {
		for _, restart := range []bool{false, true} {
			for _, static := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s,restart=%v,static=%v", f, restart, static), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { testSuccessor(t, f, restart, static) })
				})
			}
		}
	}
}

func testSuccessor(t *testing.T, f fault, restart, static bool) {
	n := newNode(t, newFakeStore(t, 24))
	n.store.setFault(always(f))
	last := n.mustBind("first", "")
	for _, id := range []string{"second", "third"} {
		if restart {
			n.restart()
		}
		n.mustRelease(last.Owner.ID)
		r := BindRequest{Owner: owner(id), Prefer: last.Addr, Predecessor: last.Owner}
		if static {
			r = BindRequest{Owner: owner(id), Want: last.Addr}
		}
		next, err := n.Bind(t.Context(), r)
		if err != nil || next.Addr != last.Addr {
			t.Fatalf("%s got %s, %v; want %s", id, next.Addr, err, last.Addr)
		}
		last = next
	}

	n.store.setFault(always(none))
	time.Sleep(10 * time.Second)
	n.store.deliver(rand.New(rand.NewPCG(1, 1)))
	if l := n.store.leases()[last.Addr]; l.Owner != last.Owner || l.State != ipam.Bound {
		t.Errorf("the replica has %+v, want a lease of %s", l, last.Owner)
	}
	if c := n.Counts(); c.Bound != 1 || c.Provisional != 0 {
		t.Errorf("counts %+v, want one confirmed lease", c)
	}
	if n.bindErr("other", last.Addr.String()) == nil {
		t.Errorf("%s was handed out twice", last.Addr)
	}
	if err := n.Check(); err != nil {
		t.Error(err)
	}
}

// TestFailedSuccessor checks that the address does not leak when the journal cannot record the successor's bind.
func TestFailedSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, newFakeStore(t, 24))
		free := n.Counts().Free
		n.store.setFault(always(late))
		first := n.mustBind("first", "")
		n.mustRelease("first")
		n.disk.broken.Store(true)
		if n.bindErr("second", first.Addr.String()) == nil {
			t.Fatal("Bind succeeded without a journal")
		}
		n.disk.broken.Store(false)
		n.store.setFault(always(none))
		time.Sleep(2 * time.Minute)
		if err := n.Check(); err != nil || n.Counts().Free != free || len(n.store.leases()) > 0 {
			t.Errorf("Check: %v; counts %+v; the replica has %+v", err, n.Counts(), n.store.leases())
		}
	})
}
