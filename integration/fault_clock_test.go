//go:build release

package integration

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/faults"
)

// TestFaultClockJumps: the wall clock of a node, of the leader, of all nodes jumps by
// an hour, forward and back, while the agents run and while they start. Leases and
// cool-downs do not count by it, and certificates allow for it.
func TestFaultClockJumps(t *testing.T) {
	bin := buildShifted(t)
	var set []func(time.Duration)
	b := startFaults(t, 3, faultOptions{before: func(nodes []*node) {
		for _, n := range nodes {
			set = append(set, n.clock(bin))
		}
	}})
	b.load()
	jumps := 0
	for _, by := range []time.Duration{time.Hour, -time.Hour} {
		for _, who := range []string{"a node", "the leader", "all"} {
			leader, others := leaderIn(t, b.nodes, b.nodes[0])
			chosen := map[string][]*node{"a node": others[:1], "the leader": {leader}, "all": b.nodes}[who]
			since := b.hist.now()
			for _, n := range chosen {
				set[n.name[0]-'a'](by)
				jumps++
			}
			time.Sleep(2 * time.Second)
			b.shows(chosen[0], by)
			_ = chosen[0].stopAgent(syscall.SIGKILL) // every connection is made anew
			chosen[0].returns()
			b.settled()
			time.Sleep(2 * time.Second)
			b.awaitAcked(fmt.Sprintf("%s by %s", who, by), since)
			for _, n := range chosen {
				set[n.name[0]-'a'](0)
				jumps++
			}
			b.settled()
		}
	}
	faults.Report(t, faults.Both, "wall clock ± 1 h: a node's, the leader's, everyone's", "%d jumps, 6 restarts meanwhile: %s", jumps, b.finish())
}

// shows checks that the agent has the other time, or the test would prove nothing.
func (b *faultBed) shows(n *node, by time.Duration) {
	b.t.Helper()
	n.runContainer(testx.Run{ID: "wrong", Labels: networked("ip", "no address")})
	n.await("wrong", "rejected")
	var last api.Event
	if err := b.api[n].Events(b.t.Context(), api.EventQuery{}, func(e api.Event) error {
		last = e
		return nil
	}); err != nil {
		b.t.Fatal(err)
	}
	if off := time.Until(last.Time); off < by-time.Minute || off > by+time.Minute {
		b.t.Errorf("the clock of %s is off by %s, want %s", n.name, off, by)
	}
	if err := n.containerd.Remove("default", "wrong"); err != nil {
		b.t.Fatal(err)
	}
	n.await("wrong", "")
}
