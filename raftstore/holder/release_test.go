package holder

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/ipam"
)

// TestReleaseAfterChangeOfOwner: an address is reused and released again without a leader. The lease
// of its first owner ends as soon as there is one, because that owner's name resolves until then.
func TestReleaseAfterChangeOfOwner(t *testing.T) {
	for _, restart := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, newFakeStore(t, 24))
			first := n.mustBind("first", "")
			n.store.setFault(always(noLeader))
			n.mustRelease("first")
			second, err := n.Bind(t.Context(), BindRequest{Owner: owner("second"), Prefer: first.Addr, Predecessor: owner("first")})
			if err != nil || second.Addr != first.Addr {
				t.Fatalf("restart %v: the successor has %+v: %v", restart, second, err)
			}
			if restart {
				n.restart()
			}
			n.mustRelease("second")

			n.store.setFault(always(none))
			n.store.deliver(rand.New(rand.NewPCG(1, 1)))
			time.Sleep(5 * time.Second)
			if l := n.store.leases()[first.Addr]; l.State != ipam.Cooling {
				t.Errorf("restart %v: with a leader again, the replica has %+v", restart, l)
			}
			time.Sleep(time.Minute)
			if leases := n.store.leases(); len(leases) > 0 {
				t.Errorf("restart %v: after the cool-down, the replica has %+v", restart, leases)
			}
		})
	}
}
