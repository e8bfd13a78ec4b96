//go:build release

package integration

import (
	"math/rand/v2"
	"testing"

	"stellar.io/stellar/internal/testx/bench"
)

func BenchmarkTargetDiskHang(b *testing.B) {
	bed := startDisks(b, 3)
	bed.load()
	bench.Time(b, "the leader's disk hangs → another node leads", bed.hangLeader())
	bed.finish()
}

// BenchmarkTargetLostEvents: without any event, the next listing puts everything in order.
func BenchmarkTargetLostEvents(b *testing.B) {
	n, proxy := startProxiedNode(b, rand.New(rand.NewPCG(1, 0)))
	steady := n.start("steady")
	proxy.trouble.Store(&eventTrouble{drop: 100})
	bench.Time(b, "all events dropped → all endpoints in order", n.disorder("lost", steady))
}

func BenchmarkTargetRestore(b *testing.B) {
	bench.Time(b, "a backup is restored → 500 later leases are claimed again", backupAndRestore(b, 1))
}
