//go:build release

package integration

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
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

// firstInstruction returns how many of so many programs saw their network, started
// in bursts.
func (n *node) firstInstruction(p *progress, prefix string, total, burst int, labels map[string]string) int {
	n.t.Helper()
	var ready atomic.Int64
	for first := 0; first < total; first += burst {
		if first%50 == 0 {
			n.awaitFree(max(burst, 50))
		}
		var wg sync.WaitGroup
		for i := first; i < min(first+burst, total); i++ {
			wg.Go(func() {
				if n.look(fmt.Sprintf("%s%d", prefix, i), labels) {
					ready.Add(1)
				}
			})
		}
		wg.Wait()
		p.done(min(first+burst, total))
	}
	return int(ready.Load())
}

// awaitFree waits until as many addresses are free: some thousand programs a minute have
// a /22 cool faster than it frees.
func (n *node) awaitFree(need int) {
	n.t.Helper()
	n.eventuallyAfter(config.DefaultConfig().CoolDown.Duration, "free addresses", func() error {
		out, err := n.run("ipam", "ls", "-o", "json")
		var list struct{ Items []api.Subnet }
		if err == nil {
			err = json.Unmarshal([]byte(out), &list)
		}
		if err == nil && (len(list.Items) == 0 || list.Items[0].Free < need) {
			err = errorText(out)
		}
		return err
	})
}
