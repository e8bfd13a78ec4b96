package integration

import (
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/base/config"
)

// TestFaultKills kills the agents of three servers and two followers under load, each twice and in a random order.
// Every second node is in the mode routed.
func TestFaultKills(t *testing.T) {
	t.Parallel()
	const size, rounds = 5, 2
	mixModes := func(nodes []*node) {
		for i, n := range nodes {
			n.mode = []string{config.ModeRouted, config.ModeBridge}[i%2]
		}
	}
	b := startFaults(t, size, faultOptions{exact: true, follow: 2, before: mixModes})
	b.load()
	for range rounds {
		for _, i := range b.rng.Perm(size) {
			time.Sleep(b.upTo(time.Second))
			_ = b.nodes[i].stopAgent(syscall.SIGKILL)
			time.Sleep(b.upTo(time.Second))
			b.nodes[i].returns()
		}
	}
	b.finish()
}
