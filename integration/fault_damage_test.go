package integration

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestFaultDamagedStore: a node whose store is damaged takes no part in anything, says
// how it can come back, keeps its containers' networks, and comes back as another
// incarnation with its subnet and all that runs. A damaged journal costs no more than
// a restart.
func TestFaultDamagedStore(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	awaitVoters(t, nodes)
	a, c := nodes[0], nodes[2]
	c.mayLog = "level=ERROR"
	e, other := c.start(unique("kept")), a.start(unique("other"))
	a.eventually("they reach each other", func() error {
		_, err := a.exec(other.Container, "ping", "-c", "1", "-w", "1", e.Address)
		return err
	})
	c.eventually("it knows the other nodes", func() error {
		data, err := os.ReadFile(filepath.Join(c.dir, "data", "peers.json"))
		if err == nil && !strings.Contains(string(data), a.address()) {
			err = errors.New(string(data))
		}
		return err
	})
	watchKernels(t, nodes...)
	lost := a.pinging(other.Container, e.Address)

	_ = c.stopAgent(syscall.SIGKILL)
	c.spoil("raft/raft.db", "default") // the network of each command
	c.startAgent()
	if why := c.reason("store"); !strings.Contains(why, "stellar cluster join 192.0.2.") || !strings.Contains(why, "--replace c") {
		t.Errorf("status: %s", why)
	}
	if out, err := c.run("cluster", "init"); err == nil {
		t.Errorf("cluster init made a cluster beside the damaged one: %s", out)
	}
	if out, err := c.tryJoin(a, a.token()); err == nil || !strings.Contains(err.Error(), "--replace c") {
		t.Errorf("join without --replace: %v %s", err, out)
	}
	moved, err := filepath.Glob(filepath.Join(c.dir, "data", "raft.damaged-*", "raft.db"))
	if err != nil || len(moved) != 1 {
		t.Errorf("set aside: %v, %v", moved, err)
	}
	if out, err := c.tryJoin(a, a.token(), "--replace", "c"); err != nil {
		t.Fatalf("%v\n%s\n%s", err, out, c.tail())
	}
	c.awaitReady()
	if now := c.await(e.Container, "attached"); now.Address != e.Address || now.MAC != e.MAC || now.HostIfname != e.HostIfname {
		t.Errorf("after the return %+v, was %+v", now, e)
	}
	second := c.start(unique("second"))
	if second.Address == e.Address {
		t.Errorf("%s twice", e.Address)
	}
	awaitVoters(t, nodes)

	_ = c.stopAgent(syscall.SIGKILL)
	c.spoil("journal", "STLRJRNL")
	c.startAgent()
	c.awaitReady()
	for _, was := range []endpoint{e, second} {
		if now := c.await(was.Container, "attached"); now.Address != was.Address {
			t.Errorf("after the journal's loss %+v, was %+v", now, was)
		}
	}
	third := c.start(unique("third"))
	if third.Address == e.Address || third.Address == second.Address {
		t.Errorf("%s twice", third.Address)
	}
	a.eventually("they still reach each other", func() error {
		_, err := a.exec(other.Container, "ping", "-c", "1", "-w", "1", third.Address)
		return err
	})
	sameState(t, nodes)
	wantNoLoss(t, "a damaged store and a damaged journal", lost)
}
