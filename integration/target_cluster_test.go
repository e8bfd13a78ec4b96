//go:build release

package integration

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/bench"
	"stellar.io/stellar/internal/testx/wait"
)

func BenchmarkTargetFollowedServerKilled(b *testing.B) {
	servers, followers, _ := startFollowed(b)
	server := followers[0].server(servers)
	began := time.Now()
	_ = server.stopAgent(syscall.SIGKILL)
	bench.Time(b, "a follower's server is killed → its lease is committed", followers[0].committed(began, unique("after")))
}

func BenchmarkServerRemoved(b *testing.B) {
	bench.Time(b, "a server is removed → its connections are closed", removeServer(b))
}

func BenchmarkClientRemoved(b *testing.B) {
	lan, gateway, other := startClientSites(b)
	e := gateway.start("ca")
	var text string
	other.eventually("a client is let in", func() (err error) {
		text, err = other.run("client", "add", "laptop", "--via", "a")
		return err
	})
	l := newLaptop(b, lan.Hosts[2], text)
	l.reaches(gateway, e.Address)
	open := l.connects(gateway, e)
	other.cli("client", "rm", "laptop")
	removed := time.Now()
	var took time.Duration
	for took < wait.Timeout && answering(open, 300*time.Millisecond) == nil {
		took = time.Since(removed)
	}
	bench.Time(b, "a client is removed → its last answer", took)
}

// BenchmarkTargetWrongJoins: 1,000 wrong joins a second neither delay a right one nor take much memory.
func BenchmarkTargetWrongJoins(b *testing.B) {
	nodes := startClusterAndSpares(b, 4, 2)
	for i, at := range nodes[:2] {
		before := at.memory("VmRSS")
		// On a machine of its own the flood would take none of this one's processors.
		took := joinDuringFlood(b, nodes[:2+i], at, nodes[2+i], 1000, 3000, "nice", "-n", "19")
		bench.Time(b, "a right join at "+at.name, took)
		bench.Check(b, "growth of the memory of "+at.name, at.memory("VmHWM")-before, "MB", bench.Limit{Goal: 20, Less: true})
	}
}

// memory returns a line of the agent's /proc/PID/status in MB: VmRSS now, VmHWM the most.
func (n *node) memory(line string) float64 {
	n.t.Helper()
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.agent.Process.Pid))
	if err != nil {
		n.t.Fatal(err)
	}
	for l := range strings.Lines(string(data)) {
		if f := strings.Fields(l); f[0] == line+":" {
			kb, _ := strconv.ParseFloat(f[1], 64)
			return kb / 1024
		}
	}
	n.t.Fatalf("no %s in\n%s", line, data)
	return 0
}
