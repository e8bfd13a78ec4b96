package integration

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"
)

// kept checks that endpoints are what they were.
func (n *node) kept(before []endpoint) {
	n.t.Helper()
	for _, was := range before {
		if e := n.await(was.Container, "attached"); e.Address != was.Address || e.MAC != was.MAC || e.HostIfname != was.HostIfname {
			n.t.Errorf("%+v, was %+v", e, was)
		}
	}
}

// TestFaultRestarts ends the agent, containerd and a task, with and without notice, while one container pings another
// each 10 ms.
func TestFaultRestarts(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{})
	before := []endpoint{n.start("a"), n.start("b")}
	watchKernels(t, n)
	lost := n.pinging("a", before[1].Address)

	t.Log("the agent is killed, and stopped")
	for _, sig := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		if err := n.stopAgent(sig); err != nil && sig == syscall.SIGTERM {
			t.Errorf("the agent ended with %v", err)
		}
		time.Sleep(time.Second)
		n.reaches("b", "192.0.2.254")
		n.returns()
		n.kept(before)
	}

	t.Log("containerd is stopped")
	if err := errors.Join(n.containerd.Stop(), n.containerd.Start()); err != nil {
		t.Fatal(err)
	}
	n.awaitReady()
	n.kept(before)

	t.Log("containerd is killed, and stays away")
	ended := n.start("ends")
	n.outlastContainerd(before, ended)
	n.kept(before)
	n.await(ended.Container, "bound")
	if fresh := n.start("new"); fresh.Address == ended.Address {
		t.Errorf("the new container has %s, which a stopped container keeps", fresh.Address)
	}

	t.Log("a task restarts")
	for range 2 {
		if err := n.containerd.KillTask("default", ended.Container); err != nil {
			t.Fatal(err)
		}
		if e := n.await(ended.Container, "bound"); e.Address != ended.Address {
			t.Errorf("without a task %+v, was %+v", e, ended)
		}
		if err := n.containerd.StartTask("default", ended.Container); err != nil {
			t.Fatal(err)
		}
		if e := n.await(ended.Container, "attached"); e.Address != ended.Address || e.MAC != ended.MAC {
			t.Errorf("after the restart %+v, was %+v", e, ended)
		}
		n.reaches("b", ended.Address)
	}
	wantNoLoss(t, "restarts", lost)
	n.checked()
}

// outlastContainerd kills containerd, and starts it again after one of the agent's listings was due. The running
// endpoints must stay attached meanwhile. The task of ended is killed, and the agent must notice that by itself.
func (n *node) outlastContainerd(running []endpoint, ended endpoint) {
	n.t.Helper()
	pid := n.pidOf(ended.Container)
	if err := errors.Join(n.containerd.Kill9(), syscall.Kill(pid, syscall.SIGKILL)); err != nil {
		n.t.Fatal(err)
	}
	end := time.Now().Add(relist)
	n.awaitStatus("containerd WARN")
	n.eventually("the link of the ended task is gone", func() error {
		if out := n.host.Run(n.t, "ip", "-br", "link"); strings.Contains(out, ended.HostIfname) {
			return errors.New(out)
		}
		return nil
	})
	for ; time.Now().Before(end); time.Sleep(time.Second) {
		for _, was := range running {
			if e := n.endpoints()["default/"+was.Container]; e.State != "attached" || e.Address != was.Address {
				n.t.Fatalf("without containerd %+v, was %+v", e, was)
			}
		}
	}
	if err := n.containerd.Start(); err != nil {
		n.t.Fatal(err)
	}
	n.awaitReady()
}

// relist is the longest time between two listings of containerd.
const relist = 30 * time.Second
