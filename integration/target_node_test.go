//go:build release

package integration

import (
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/bench"
)

// BenchmarkTargetRepair: notifications and the one-second poll repair damage before the audit would.
func BenchmarkTargetRepair(b *testing.B) {
	for mode, damages := range map[string]func(a, b endpoint) []damage{config.ModeBridge: bridgeDamage, config.ModeRouted: routedDamage} {
		b.Run(mode, func(b *testing.B) {
			n := startNode(b, nodeOptions{mode: mode})
			for _, d := range damages(n.start("a"), n.start("b")) {
				bench.AtMost(b, d.name+" → a ping is answered", n.repairs(d), 2500*time.Millisecond) // includes the exec
			}
			bench.AtMost(b, "routes flushed → they are back", n.repairsRoutes(), 2*time.Second)
		})
	}
}

func BenchmarkTargetAgentStop(b *testing.B) {
	n := startNode(b, nodeOptions{})
	n.start("a")
	n.start("b")
	began := time.Now()
	if err := n.stopAgent(syscall.SIGTERM); err != nil {
		b.Fatal(err)
	}
	bench.AtMost(b, "SIGTERM → the agent has exited", time.Since(began), 5*time.Second)
}

// BenchmarkTargetHold counts the programs that had their network at their first instruction.
func BenchmarkTargetHold(b *testing.B) {
	for _, version := range testx.Versions() {
		b.Run("containerd"+string(version), func(b *testing.B) {
			n := startHoldNode(b, version)
			bench.AtLeast(b, "in time of 10, one by one", float64(n.firstInstruction(nil, "one", 10, 1, networked())), 10)
			bench.AtLeast(b, "in time of 40, in bursts of 20", float64(n.firstInstruction(nil, "many", 40, 20, networked())), 39)
		})
	}
}

func BenchmarkTargetResolvFirst(b *testing.B) {
	for _, mode := range []string{config.ModeBridge, config.ModeRouted} {
		b.Run(mode, func(b *testing.B) {
			bench.AtMost(b, "programs that began before their resolv.conf was written", float64(resolvFirst(b, mode)), 0)
		})
	}
}
