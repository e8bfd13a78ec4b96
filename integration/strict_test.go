//go:build release

package integration

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// TestStrictInBursts: without the hold, no strict container of a burst is left running without
// its network. How many start in time depends on the machine.
func TestStrictInBursts(t *testing.T) {
	const total = 200
	running, bare := readyNode(t, false).strictByEvents(total)
	if running == 0 || bare > 0 {
		t.Errorf("%d containers run with a network, %d without", running, bare)
	}
	t.Logf("%d of %d strict containers started", running, total)
}

// strictByEvents starts strict containers in bursts and returns how many run with
// their network a while later, and how many without.
func (n *node) strictByEvents(total int) (running, bare int) {
	n.t.Helper()
	p := newProgress("strict containers", total)
	for first := 0; first < total; first += readyBurst {
		var wg sync.WaitGroup
		last := min(first+readyBurst, total)
		for i := first; i < last; i++ {
			wg.Go(func() {
				if err := n.containerd.Run(testx.Run{ID: fmt.Sprintf("strict%d", i), Labels: networked("strict", "true")}); err != nil {
					n.t.Error(err)
				}
			})
		}
		wg.Wait()
		time.Sleep(3 * time.Second) // the patience with strict containers, and more
		for i := first; i < last; i++ {
			id := fmt.Sprintf("strict%d", i)
			_, err := n.exec(id, "true")
			_, routed := n.exec(id, "ip", "route", "get", "192.0.2.254")
			switch {
			case err == nil && routed == nil:
				running++
			case err == nil:
				bare++
			}
		}
		for i := first; i < last; i++ {
			wg.Go(func() { _ = n.containerd.Remove("default", fmt.Sprintf("strict%d", i)) })
		}
		wg.Wait()
		p.done(last)
	}
	return running, bare
}
