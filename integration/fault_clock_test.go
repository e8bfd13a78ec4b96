package integration

import (
	"fmt"
	"syscall"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx"
)

// jumpClocks moves the wall clock of a node, of the leader and of all nodes by an hour and back, while the agents run
// and while one starts. Leases and cool-downs do not count by it, and certificates allow for it.
func (b *faultCluster) jumpClocks(setClock map[*node]func(time.Duration)) {
	for _, jump := range []struct {
		who string
		by  time.Duration
	}{{"a node", -time.Hour}, {"the leader", time.Hour}, {"all", -time.Hour}} {
		chosen := b.choose(jump.who)
		for _, n := range chosen {
			setClock[n](jump.by)
		}
		time.Sleep(time.Second) // the cool-down
		b.shows(chosen[0], jump.by)
		_ = chosen[0].stopAgent(syscall.SIGKILL) // every connection is made anew
		chosen[0].returns()
		b.settled()
		b.awaitAcked(fmt.Sprintf("%s by %s", jump.who, jump.by), b.hist.now())
		for _, n := range chosen {
			setClock[n](0)
		}
		b.settled()
	}
}

// shows checks that the agent has the other time, or the test would prove nothing.
func (b *faultCluster) shows(n *node, by time.Duration) {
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
