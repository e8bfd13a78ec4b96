//go:build release

package integration

import (
	"fmt"
	"strings"
	"testing"
)

const (
	readyAlone  = 1000 // programs started one after the other
	readyBursts = 2000 // programs started in bursts
	readyBurst  = 50
	readyBare   = 500 // the same without the hold, for comparison
)

// benchReady measures how many programs have their network at their first
// instruction, told by programs that look and exit.
func benchReady(b *testing.B, t *table) {
	held, bare := readyNode(b, true), readyNode(b, false)
	for _, s := range []struct {
		what, prefix string
		n            *node
		total, burst int
	}{
		{"network at the first instruction, one by one", "one", held, readyAlone, 1},
		{"  in bursts of 50", "many", held, readyBursts, readyBurst},
		{"  in bursts of 50, without the hold", "bare", bare, readyBare, readyBurst},
	} {
		total := scaled(s.total)
		p := newProgress("programs that look, "+strings.TrimPrefix(strings.TrimSpace(s.what), "network at the first instruction, "), total)
		t.value(s.what, "%", total, percentOf(s.n.firstInstruction(p, s.prefix, total, s.burst, networked()), total))
	}
}

func percentOf(got, of int) float64 { return 100 * float64(got) / float64(of) }

// readyNode is a node whose hold is on or off. Its addresses cool for two seconds only, so
// that thousands of containers do not wait for free ones.
func readyNode(b testing.TB, enabled bool) *node {
	b.Helper()
	n := startNode(b, nodeOptions{noAgent: true})
	file := writeConfig(b, fmt.Sprintf("cool-down = \"2s\"\n[containerd]\nstate-dir = %q\n[hold]\nenabled = %t", n.containerd.Dir+"/state", enabled))
	n.startAgent("--init", "--config", file)
	n.awaitReady()
	return n
}
