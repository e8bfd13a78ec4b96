package integration

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// TestClusterRecover: a voter is off while a server and a follower join, and then the other two voters fail. The first
// voter is recovered offline and leads alone. The nodes that it has never heard of return by themselves, and so does one
// old voter. They claim their subnets and leases, and what runs keeps its address and its packets.
func TestClusterRecover(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 5, nodeOptions{})
	dead, returning, survivor, server, follower := nodes[0], nodes[1], nodes[2], nodes[3], nodes[4]
	alive := nodes[1:]
	eps := formServers(nodes[:3])
	if out, err := survivor.offline("raft", "recover", "-y"); err == nil || !strings.Contains(err.Error(), "used by the agent") {
		t.Errorf("beside the running agent: %v %s", err, out)
	}
	_ = survivor.stopAgent(syscall.SIGTERM)
	server.startAgent()
	server.join(dead, dead.token())
	follower.startAgent()
	follower.joinToFollow(dead)
	var lost []func() (int, int)
	for _, n := range []*node{server, follower} {
		eps[n] = n.start(unique("run-" + n.name))
		n.routed(nodes...)
		returning.routed(n)
		lost = append(lost, n.pinging(eps[n].Container, eps[returning].Address))
	}
	lost = append(lost, survivor.pinging(eps[survivor].Container, eps[returning].Address))
	watchKernels(t, nodes...)

	dead.loseDisk()
	_ = returning.stopAgent(syscall.SIGKILL)
	follower.runContainer(testx.Run{ID: "alone", Labels: networked()})
	alone := follower.await("alone", "provisional")
	if out, err := survivor.offline("raft", "recover", "--dry-run"); err != nil || !strings.Contains(out, "Voters:      3") {
		t.Errorf("dry run: %v\n%s", err, out)
	}
	survivor.recoverAlone()
	survivor.awaitReady()
	survivor.leased(eps[dead], eps[returning], eps[survivor]) // those of the dead are not for others

	returning.startAgent()
	survivor.awaitStatus("4 of 5 nodes have claimed their subnets, missing: " + dead.name)
	for _, n := range alive {
		n.eventually(n.name+" is in the new generation", func() error {
			if out, err := n.run("status", "--wait", "--timeout", "5s"); err != nil {
				return errors.Join(err, errors.New(out))
			}
			if g := n.generation(); g != 2 {
				return fmt.Errorf("generation %d", g)
			}
			return nil
		})
		n.leased(append(slices.Collect(maps.Values(eps)), alone)...)
		n.routed(nodes...)
		n.kept([]endpoint{eps[n]})
	}

	survivor.cli("cluster", "end-reclaim", "-y")
	survivor.cli("node", "rm", dead.name, "--force", "--dead", "-y")
	awaitVoters(t, []*node{returning, survivor, server})
	for _, n := range alive {
		n.committed(time.Now(), unique("anew-"+n.name))
	}
	for _, l := range lost {
		wantNoLoss(t, "recovery", l)
	}
	sameState(t, alive)
}

// TestFaultSurvivorsApart (real containerd): two survivors are recovered separately.
// Both have the next generation; when they meet, one of them is fenced, also over a
// restart of its process, and hands out nothing new. The one that the operator then
// recovers once more goes on, the other is taken back by itself.
func TestFaultSurvivorsApart(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 3, nodeOptions{})
	a, b, c := nodes[0], nodes[1], nodes[2]
	eps := formServers(nodes)
	watchKernels(t, nodes...)
	lost := b.pinging(eps[b].Container, eps[c].Address)
	for _, n := range nodes {
		_ = n.stopAgent(syscall.SIGKILL)
	}
	b.recoverAlone()
	c.recoverAlone()
	var out, in *node
	b.eventually("one of the two is fenced", func() error {
		for _, n := range []*node{b, c} {
			if text, _ := n.run("status"); strings.Contains(text, "without this node") {
				out, in = n, map[*node]*node{b: c, c: b}[n]
				return nil
			}
		}
		return errors.New("none is")
	})
	_ = out.stopAgent(syscall.SIGKILL)
	out.startAgent()
	if text, _ := out.run("status"); !strings.Contains(text, "without this node") {
		t.Errorf("just after a restart %s does not know that it is fenced:\n%s", out.name, text)
	}
	id := unique("fenced")
	out.runContainer(testx.Run{ID: id, Labels: networked()})
	out.eventually("nothing new on "+out.name, func() error {
		if e := out.endpoints()["default/"+id]; e.Address != "" || !strings.Contains(e.Reason, "without this node") {
			return fmt.Errorf("%+v", e)
		}
		return nil
	})
	if text, _ := in.run("status"); strings.Contains(text, "without this node") {
		t.Errorf("both are fenced:\n%s", text)
	}
	in.start(unique("in"))

	_ = out.stopAgent(syscall.SIGTERM)
	out.recoverAlone()
	out.eventually("the other one is taken back", func() error {
		for _, n := range []*node{b, c} {
			if text, err := n.run("raft", "stats", "-o", "json"); err != nil || !strings.Contains(text, `"generation": 3`) || !strings.Contains(text, `"leader": "`+out.name) {
				return errors.Join(err, fmt.Errorf("%s: %s", n.name, text))
			}
		}
		return nil
	})
	a.startAgent()
	out.claimed(3)
	for _, n := range nodes {
		n.leased(eps[a], eps[b], eps[c])
		n.routed(nodes...)
	}
	out.await(id, "attached")
	wantNoLoss(t, "two survivors", lost)
	out.cli("cluster", "end-reclaim", "-y")
	sameState(t, nodes)
}
