package routes

import (
	"testing"

	"stellar.io/stellar/internal/linux/nlx"
)

// TestEncryptBeforeCaughtUp: under encrypt=always a plain route moves into the tunnel without
// waiting for a leader.
func TestEncryptBeforeCaughtUp(t *testing.T) {
	t.Parallel()
	for _, encrypt := range []bool{false, true} {
		w := abc()
		w.Complete, w.Encrypt, w.Tunnel = false, encrypt, TunnelEnd{Device: "wg0", Index: 9, MTU: 1420}
		w.Peers = []Peer{{Node: "b", Subnet: routeB.Dst, Path: Tunnel}}
		add, del := plan(w, desired(w), tableOf([]nlx.Route{network, routeB}))
		if moved := len(add) == 1 && add[0].op == Replace && add[0].fib.Index == 9; moved != encrypt || len(del) > 0 {
			t.Errorf("encrypt %t: add %v, delete %v", encrypt, add, del)
		}
	}
}
