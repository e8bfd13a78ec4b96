//go:build release

package integration

import (
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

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
	bench.Time(b, "a backup is restored → 500 later leases are claimed again", backupAndRestore(b))
}

func BenchmarkTargetFollowedServerKilled(b *testing.B) {
	servers, followers, _ := startFollowed(b)
	server := followers[0].server(servers)
	began := time.Now()
	_ = server.stopAgent(syscall.SIGKILL)
	bench.Time(b, "a follower's server is killed → its lease is committed", followers[0].committed(began, unique("after")))
}

func BenchmarkTargetClusterRestore(b *testing.B) {
	bench.Time(b, "cluster restore → all surviving containers have names and routes", restoreLostServer(b).took)
}
