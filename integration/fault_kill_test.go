//go:build release

package integration

import (
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/faults"
)

// TestFaultKills: agents of three servers and two followers, some with a bridge and some
// without, are killed at random under load. Of the long run's seeds every second one has
// five servers.
func TestFaultKills(t *testing.T) {
	if os.Getenv(faults.EnvMode) == "" {
		t.Setenv(faults.EnvMode, "mixed")
	}
	const size, kills = 5, 30
	follow := 2
	if faults.Seed(t, "./integration")%2 == 0 {
		follow = 0
	}
	b := startFaults(t, size, faultOptions{exact: true, follow: follow})
	b.load()
	killed := map[string]int{}
	for range kills {
		time.Sleep(b.upTo(time.Second))
		n := b.nodes[b.rng.IntN(size)]
		killed[n.name]++
		_ = n.stopAgent(syscall.SIGKILL)
		time.Sleep(b.upTo(time.Second))
		n.returns()
	}
	if len(killed) < size {
		t.Errorf("only these were killed: %v", killed)
	}
	faults.Report(t, faults.Both, fmt.Sprintf("kill -9 of a random node under load, %d servers and %d followers", size-follow, follow), "%d kills: %s", kills, b.finish())
}
