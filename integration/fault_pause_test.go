package integration

import (
	"syscall"
	"testing"
	"time"
)

// TestFaultTiming disturbs the timing of three voters under load: their links are slow, their agents pause, and their
// clocks jump.
func TestFaultTiming(t *testing.T) {
	t.Parallel()
	program := buildShifted(t)
	var links *slowLinks
	setClock := map[*node]func(time.Duration){}
	b := startFaults(t, 3, faultOptions{before: func(nodes []*node) {
		links = newSlowLinks(t, nodes)
		for _, n := range nodes {
			setClock[n] = n.clock(program)
		}
	}})
	b.load()
	t.Log("slow links")
	b.slowDown(links)
	t.Log("pauses")
	b.pauseAgents()
	t.Log("clock jumps")
	b.jumpClocks(setClock)
	b.finish()
}

// pauseAgents stops agents for up to ten seconds. A paused leader does not know that it was replaced. Linearizable
// reads must be current or fail, also those that were under way in the paused agent.
func (b *faultCluster) pauseAgents() {
	reg := b.registers()
	for _, p := range []struct {
		who    string
		length time.Duration
	}{{"the leader", 500 * time.Millisecond}, {"a node", 2 * time.Second}, {"the leader", 10 * time.Second}} {
		reg.awaitWrites()
		b.choose(p.who)[0].pause(p.length)
		b.settled()
	}
	reg.awaitWrites()
	reg.judge()
}

// pause stops the agent for so long.
func (n *node) pause(length time.Duration) {
	n.t.Helper()
	if err := n.agent.Process.Signal(syscall.SIGSTOP); err != nil {
		n.t.Fatal(err)
	}
	time.Sleep(length)
	if err := n.agent.Process.Signal(syscall.SIGCONT); err != nil {
		n.t.Fatal(err)
	}
}
