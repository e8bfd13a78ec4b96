//go:build release

package integration

import (
	"slices"
	"strconv"
	"testing"

	"stellar.io/stellar/internal/testx/bench"
)

// BenchmarkTargetRouter measures containers behind an infrastructure router.
func BenchmarkTargetRouter(b *testing.B) {
	one, other, gw, reached := joinAcrossRouter(b)
	bench.Time(b, "a node joins → its subnet answers through the router", reached)
	bench.Check(b, "throughput across the router, containers / hosts", routerThroughput(b, one, other), "×", bench.Limit{Floor: 0.85, Goal: 0.97})
	bench.Time(b, "a router starts → it has the routes of 1,024 subnets", routerComplete(b, one, gw))
}

// routerThroughput compares containers with their hosts, both across the router, in turns.
func routerThroughput(t testing.TB, a, b *node) float64 {
	const acrossRounds = 5
	const acrossRate = "1gbit" // of the hosts' links: so the wire is the limit, and not a busy processor
	inside := func(n *node, e endpoint) []string {
		pid, err := n.containerd.TaskPID("default", e.Container)
		if err != nil {
			t.Fatal(err)
		}
		return []string{"nsenter", "-t", strconv.Itoa(pid), "-n"}
	}
	ea, eb := a.start("ia"), b.start("ib")
	hears(t, b.host)
	hears(t, b.host, inside(b, eb)...)
	for _, n := range []*node{a, b} {
		n.host.Run(t, "tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", acrossRate, "burst", "1mb", "limit", "10mb")
	}
	ways := []way{{a.host, nil, "192.168.2.12"}, {a.host, inside(a, ea), eb.Address}}
	var got [2][]float64
	for i := range acrossRounds {
		for k := range ways {
			k = (i + k) % 2
			got[k] = append(got[k], ways[k].gbits(t))
		}
	}
	for k := range got {
		slices.Sort(got[k])
	}
	ratio := got[1][acrossRounds/2] / got[0][acrossRounds/2]
	t.Logf("across the router at 1 Gbit/s: hosts %.2f, containers %.2f Gbit/s, ratio %.3f", got[0][acrossRounds/2], got[1][acrossRounds/2], ratio)
	return ratio
}
