package integration

import (
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

func TestAgentKilled(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{})
	a, b := n.start("a"), n.start("b")
	lost := n.pinging("a", b.Address)
	for range 3 {
		_ = n.stopAgent(syscall.SIGKILL)
		time.Sleep(200 * time.Millisecond)
		n.startAgent()
		n.awaitReady()
		for id, before := range map[string]endpoint{"a": a, "b": b} {
			after := n.await(id, "attached")
			if after.Address != before.Address || after.HostIfname != before.HostIfname {
				t.Errorf("%s is %+v, was %+v", id, after, before)
			}
			if after.Ready != "adopted" {
				t.Errorf("%s is %+v, not adopted", id, after)
			}
		}
	}
	wantNoLoss(t, "agent killed three times", lost)
	// What happened while it was away is made up for.
	_ = n.stopAgent(syscall.SIGKILL)
	n.runContainer(testx.Run{ID: "c", Labels: networked()})
	if err := n.containerd.Remove("default", "a"); err != nil {
		t.Fatal(err)
	}
	n.startAgent()
	c := n.await("c", "attached")
	if c.Ready != "late" {
		t.Errorf("grade %q of a container that ran before the agent, want late", c.Ready)
	}
	if c.Address == a.Address || c.Address == b.Address {
		t.Errorf("%s was given again", c.Address)
	}
	n.await("a", "")
	n.reaches("b", c.Address)
}
