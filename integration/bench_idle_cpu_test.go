//go:build release

package integration

import (
	"fmt"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

const (
	// smallContainers is what each machine of the small cluster runs.
	smallContainers = 10
	// wakeUpTime is for how long wake-ups are counted, and wakeUpGap is the pause that separates two.
	wakeUpTime = 20 * time.Second
	wakeUpGap  = 5 * time.Millisecond
)

// idleRelease is the release that the idle CPU is compared with.
var idleRelease = level3Release

// benchRealisticIdle measures the CPU time and the wake-ups of nodes on which nothing happens, beside the same
// nodes of idleRelease and their own containerd. All are measured during the same time.
func benchRealisticIdle(b *testing.B, t *table) {
	tell("building release %s …", idleRelease.commit)
	current, old := startIdleNodes(b, ""), startIdleNodes(b, idleRelease.build(b))
	var groups [][]int
	for i, n := range current {
		groups = append(groups, n.pids(b), old[i].pids(b), []int{n.containerd.PID()})
	}
	used := idleCPUs(b, time.Duration(scaled(int(idleTime))), groups...)
	// Counting keeps a core awake, which would lower the CPU time.
	woken := wakeUpRates(b, time.Duration(scaled(int(wakeUpTime))), groups...)
	for i, what := range []string{"", "only voter of a small cluster: ", "follower at home: "} {
		count, own, release, containerd := len(current[i].endpoints()), used[3*i], used[3*i+1], used[3*i+2]
		t.value(what+"CPU of agent and DNS server, of one core", "%", count, own)
		t.value("  release "+idleRelease.commit, "%", count, release)
		t.value("  its containerd, without the shims", "%", count, containerd)
		t.value("  CPU / release "+idleRelease.commit, "×", count, own/release)
		t.value(what+"wake-ups of agent and DNS server", "wake-ups/s", count, woken[3*i])
		t.value("  release "+idleRelease.commit, "wake-ups/s", count, woken[3*i+1])
		t.value("  its containerd, without the shims", "wake-ups/s", count, woken[3*i+2])
	}
}

// startIdleNodes returns a realistic node, and the server and the home machine of a small cluster. Their
// containers are containerd's.
func startIdleNodes(b *testing.B, build string) []*node {
	b.Helper()
	load := realistic
	load.build = build
	large := load.startCluster(b)[0]
	var runs []testx.Run
	load.populate("planning", func(network int, ports []int) {
		labels := networked("network", networkName(network))
		if len(ports) > 0 {
			labels["stellar.io/publish"] = publishLabel(ports)
		}
		runs = append(runs, testx.Run{ID: fmt.Sprint("idle", len(runs)), Labels: labels})
	}, func() {})
	each(b, "containers", len(runs), func(i int) error { return large.containerd.Run(runs[i]) })
	for _, r := range runs {
		large.await(r.ID, "attached")
	}

	in := newInternet(b)
	server, home := in.newMachine(nodeOptions{build: build}).atPublic(1), in.newMachine(nodeOptions{build: build}).atSite(in.newSite(10), 12)
	server.startAgent("--init")
	server.awaitReady()
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	for i := range smallContainers {
		server.start(fmt.Sprint("server", i))
		home.start(fmt.Sprint("home", i))
	}
	return []*node{large, server.node, home.node}
}

// pids are those of the node's agent and DNS server.
func (n *node) pids(b *testing.B) []int { return []int{n.agent.Process.Pid, serverPID(b, n)} }

// idleCPUs returns the CPU time that each group of processes uses during d, in percent of one core. It
// waits idleSettle first.
func idleCPUs(b *testing.B, d time.Duration, groups ...[]int) []float64 {
	b.Helper()
	used := make([]float64, len(groups))
	add := func(sign float64) {
		for i, pids := range groups {
			for _, pid := range pids {
				used[i] += sign * cpuTime(b, pid).Seconds()
			}
		}
	}
	pause("settle", min(idleSettle, d))
	add(-1)
	took := pause("idle", d)
	add(1)
	for i := range used {
		used[i] *= 100 / took.Seconds()
	}
	return used
}

// wakeUpRates returns how often a second each group of processes starts to run during d. It reads their CPU
// time every wakeUpGap, and counts the readings that show progress after one that showed none. So threads
// and processes that run together count once, as they wake an idle machine once.
func wakeUpRates(b *testing.B, d time.Duration, groups ...[]int) []float64 {
	b.Helper()
	tell("counting wake-ups for %s …", d)
	rates, last, running := make([]float64, len(groups)), make([]time.Duration, len(groups)), make([]bool, len(groups))
	start := time.Now()
	for first := true; time.Since(start) < d; first = false {
		for i, pids := range groups {
			var used time.Duration
			for _, pid := range pids {
				used += cpuTime(b, pid)
			}
			ran := !first && used != last[i]
			if ran && !running[i] {
				rates[i]++
			}
			last[i], running[i] = used, ran
		}
		time.Sleep(wakeUpGap)
	}
	took := time.Since(start)
	for i := range rates {
		rates[i] /= took.Seconds()
	}
	return rates
}
