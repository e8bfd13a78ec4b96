//go:build release

package integration

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx"
)

const (
	idleEndpoints = 200
	idleTime      = 60 * time.Second
	// idleSettle covers the work that follows the last container's start: the hold expects further
	// ones for 3 s, and a full audit is due within 10 s.
	idleSettle  = 12 * time.Second
	benchAtOnce = 4 // containers that are made or removed at the same time
)

// benchIdle measures an idle agent with endpoints beside one of the baseline release. Both
// are new and get their containers in turns, because memory depends on what an agent has done.
func benchIdle(b *testing.B, t *table, baseline string) {
	current, old := startBenchNode(b, true, ""), startBenchNode(b, true, baseline)
	nodes, count := []*node{current, old}, scaled(idleEndpoints)
	id := func(i int) string { return fmt.Sprintf("idle%d", i) }
	each(b, "start endpoints", len(nodes)*count, func(i int) error {
		return nodes[i%len(nodes)].containerd.Run(testx.Run{ID: id(i), Labels: networked()})
	})
	for _, n := range nodes {
		n.eventually("all endpoints are attached", func() error {
			attached := 0
			for _, e := range n.endpoints() {
				if e.State == "attached" {
					attached++
				}
			}
			if attached != count {
				return fmt.Errorf("%d of %d", attached, count)
			}
			return nil
		})
	}
	pid := current.agent.Process.Pid
	used := idleCPUs(b, idleTime/time.Duration(idleEndpoints/count), current.pids(b))[0]
	memory, oldMemory := residentMB(b, pid), residentMB(b, old.agent.Process.Pid)
	t.value("VmRSS of an idle agent with endpoints", "MB", count, memory)
	t.value("  release "+baselineRelease.commit, "MB", count, oldMemory)
	t.value("  memory / release "+baselineRelease.commit, "×", count, memory/oldMemory)
	t.value("  processor time meanwhile, of one core", "%", count, used)
	each(b, "remove endpoints", len(nodes)*count, func(i int) error { return nodes[i%len(nodes)].remove(id(i)) })
}

// each calls fn for 0 … n-1, some at once, and fails the benchmark if any fails.
func each(b testing.TB, what string, n int, fn func(i int) error) {
	b.Helper()
	p := newProgress(what, n)
	slots := make(chan struct{}, benchAtOnce)
	var wait sync.WaitGroup
	var mu sync.Mutex // guards errs
	var errs []error
	for i := range n {
		slots <- struct{}{}
		wait.Go(func() {
			defer func() { <-slots }()
			if err := fn(i); err != nil {
				mu.Lock()
				defer mu.Unlock()
				errs = append(errs, err)
			}
		})
		p.done(i)
	}
	wait.Wait()
	if err := errors.Join(errs...); err != nil {
		b.Fatalf("%s: %v", what, err)
	}
}

// remove deletes a container and its task.
func (n *node) remove(id string) error {
	_, err1 := n.containerd.Ctr("-n", "default", "tasks", "rm", "-f", id)
	_, err2 := n.containerd.Ctr("-n", "default", "containers", "rm", id)
	return errors.Join(err1, err2)
}

// cpuTime is the user and system time of a process so far.
func cpuTime(b testing.TB, pid int) time.Duration {
	b.Helper()
	// This is the clock of clock_getcpuclockid(3). It counts nanoseconds; /proc/PID/stat has steps of 10 ms.
	const schedulerClock = 2
	var used unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|schedulerClock), &used); err != nil {
		b.Fatalf("CPU time of process %d: %v", pid, err)
	}
	return time.Duration(used.Nano())
}

func residentMB(b testing.TB, pid int) float64 {
	b.Helper()
	return memoryMB(b, pid, "VmRSS")
}

// memoryMB is a line of /proc/PID/status.
func memoryMB(b testing.TB, pid int, line string) float64 {
	b.Helper()
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		b.Fatal(err)
	}
	for text := range strings.Lines(string(data)) {
		if f := strings.Fields(text); len(f) == 3 && f[0] == line+":" {
			kb, err := strconv.ParseFloat(f[1], 64)
			if err != nil {
				b.Fatal(err)
			}
			return kb / 1024
		}
	}
	b.Fatalf("no %s of process %d", line, pid)
	return 0
}
