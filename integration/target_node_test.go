//go:build release

package integration

import (
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/testx/bench"
)

// BenchmarkTargetRepair: notifications and the one-second poll repair damage before the audit would.
func BenchmarkTargetRepair(b *testing.B) {
	for mode, damages := range map[string]func(a, b endpoint) []damage{config.ModeBridge: bridgeDamage, config.ModeRouted: routedDamage} {
		b.Run(mode, func(b *testing.B) {
			n := startNode(b, nodeOptions{mode: mode})
			for _, d := range damages(n.start("a"), n.start("b")) {
				bench.Time(b, d.name+" → a ping is answered", n.repairs(d)) // includes the exec
			}
			bench.Time(b, "routes flushed → they are back", n.repairsRoutes())
		})
	}
}

func BenchmarkAgentStop(b *testing.B) {
	n := startNode(b, nodeOptions{})
	n.start("a")
	n.start("b")
	began := time.Now()
	if err := n.stopAgent(syscall.SIGTERM); err != nil {
		b.Fatal(err)
	}
	bench.Time(b, "SIGTERM → the agent has exited", time.Since(began))
}

func BenchmarkResolvFirst(b *testing.B) {
	for _, mode := range []string{config.ModeBridge, config.ModeRouted} {
		b.Run(mode, func(b *testing.B) {
			b.Logf("programs that began before their resolv.conf was written: %d", resolvFirst(b, mode))
		})
	}
}
