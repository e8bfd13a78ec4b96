package peer

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/ipam"
)

// TestVerdictArrives: a caller whose connection the port ends while it judges it still
// gets the verdict, and nothing after it.
func TestVerdictArrives(t *testing.T) {
	t.Parallel()
	ca := newCA(clusterA)
	drop := func(p *Port) { p.DropNode(member(1).Node) }
	for name, tt := range map[string]struct {
		meanwhile      func(*Port)
		verdict, later error // of Admit: for the caller, and for Review
	}{
		"unknown, reviewed":  {(*Port).Review, ipam.ErrNodeNotFound, ipam.ErrNodeNotFound},
		"removed, reviewed":  {(*Port).Review, ipam.ErrNodeRemoved, ipam.ErrNodeRemoved},
		"removed, dropped":   {drop, ipam.ErrNodeRemoved, nil},
		"admitted, reviewed": {(*Port).Review, nil, ErrNoRaft},
		"admitted, dropped":  {drop, nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var judging atomic.Pointer[Port]
			p := start(t, Config{TLS: newStore(t, ca, member(0)), Admit: func(Peer) error {
				if p := judging.Swap(nil); p != nil {
					tt.meanwhile(p)
					return tt.verdict
				}
				return tt.later
			}})
			judging.Store(p)
			serveAll(p)
			c, err := call(p, signed(ca, member(1), time.Now(), 0), Raft, 0)
			if !errors.Is(err, tt.verdict) {
				t.Errorf("the caller hears %v, want %v", err, tt.verdict)
			}
			if err == nil {
				defer c.Close()
				if exchange(c) == nil {
					t.Error("the connection lives")
				}
			}
			if n := connections(p); n != 0 {
				t.Errorf("%d connections are left", n)
			}
		})
	}
}
