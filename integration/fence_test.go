//go:build release

package integration

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestRemovedNodeReturns: a node that was removed while it was away finds itself
// fenced. What runs on it keeps its network, nothing new gets one, and the rest of
// the cluster does not speak to it.
func TestRemovedNodeReturns(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	a, c := nodes[0], nodes[2]
	for _, n := range nodes {
		n.routed(nodes...)
	}
	awaitVoters(t, nodes) // The snapshots that follow the joins are written by then, so none of them has the lease.
	old := c.start("old")
	_ = c.stopAgent(syscall.SIGKILL)
	a.eventually("c is removed", func() error {
		_, err := a.run("node", "rm", "-y", "--force", "c")
		return err
	})
	c.startAgent()
	c.eventually("c knows that it was removed", func() error {
		out, _ := c.run("status") // its exit code says that it is not well
		if !strings.Contains(out, "membership") || !strings.Contains(out, "removed from the cluster") {
			return errors.New(out)
		}
		return nil
	})
	c.runContainer(testx.Run{ID: "new", Labels: networked()})
	c.eventually("the new container is refused", func() error {
		if e := c.endpoints()["default/new"]; !strings.Contains(e.Reason, "removed") || e.Address != "" {
			return errors.New(e.State + ": " + e.Reason)
		}
		return nil
	})
	// Its lease is replicated to nobody any more.
	if e := c.await("old", "provisional"); e.Address != old.Address {
		t.Errorf("the old endpoint: %+v, was %+v", e, old)
	}
	c.reaches("old", "172.16.8.1")
	if out := a.cli("ipam", "ls"); !strings.Contains(out, "quarantined") {
		t.Errorf("ipam ls:\n%s", out)
	}
}
