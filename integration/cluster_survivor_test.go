//go:build release

package integration

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// TestClusterRecover (real containerd): a voter is off while a node joins, then the
// other two are gone. The third is recovered offline and leads alone. The node that it
// has never heard of, and the two when they are back after all, are taken back by
// themselves: their subnets are claimed, what runs keeps its address and its packets,
// and only after the end of the re-claim a new node joins.
func TestClusterRecover(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 5, nodeOptions{})
	trio := nodes[:3]
	a, b, c, d, e := nodes[0], nodes[1], nodes[2], nodes[3], nodes[4]
	eps := formServers(trio)
	if out, err := c.offline("raft", "recover", "-y"); err == nil || !strings.Contains(err.Error(), "used by the agent") {
		t.Errorf("beside the running agent: %v %s", err, out)
	}
	_ = c.stopAgent(syscall.SIGTERM)
	d.startAgent()
	d.join(a, a.token())
	eps[d] = d.start(unique("run-d"))
	d.routed(trio...)

	watchKernels(t, nodes...)
	lost := c.pinging(eps[c].Container, eps[a].Address)
	lostD := d.pinging(eps[d].Container, eps[a].Address)
	_ = a.stopAgent(syscall.SIGKILL)
	_ = b.stopAgent(syscall.SIGKILL)
	if out, err := c.offline("raft", "recover", "--dry-run"); err != nil || !strings.Contains(out, "Voters:      3") {
		t.Errorf("dry run: %v\n%s", err, out)
	}
	c.recoverAlone()
	c.awaitReady()
	if g := c.generation(); g != 2 {
		t.Errorf("generation %d", g)
	}
	if e := c.await(eps[c].Container, "attached"); e.Address != eps[c].Address {
		t.Errorf("%+v, was %+v", e, eps[c])
	}
	c.leased(eps[a], eps[b], eps[c]) // those of the dead are not for others

	for _, n := range []*node{a, b} { // back after all
		n.startAgent()
	}
	began := time.Now()
	all := []*node{a, b, c, d}
	c.claimed(len(all))
	for _, n := range all {
		n.eventually(n.name+" is in the new generation", func() error {
			if out, err := n.run("status", "--wait", "--timeout", "5s"); err != nil {
				return errors.Join(err, errors.New(out))
			}
			if g := n.generation(); g != 2 {
				return fmt.Errorf("generation %d", g)
			}
			return nil
		})
		n.leased(eps[a], eps[b], eps[c], eps[d])
		n.routed(all...)
	}
	t.Logf("four nodes have claimed their subnets, and have the same plan, after %s", time.Since(began).Round(100*time.Millisecond))
	wantNoLoss(t, "recovery", lost)
	wantNoLoss(t, "recovery, seen from the node that was not known", lostD)
	for _, n := range all {
		if e := n.await(eps[n].Container, "attached"); e.Address != eps[n].Address {
			t.Errorf("%+v, was %+v", e, eps[n])
		}
	}
	if s := c.subnets(); s["172.16.12.0/22"] != "d held" || len(s) != 4 {
		t.Errorf("subnets %v", s)
	}
	e.startAgent()
	if out, err := e.tryJoin(c, c.token()); err == nil || !strings.Contains(err.Error(), "end-reclaim") {
		t.Errorf("join during the re-claim: %v %s", err, out)
	}
	c.cli("cluster", "end-reclaim", "-y")
	e.join(c, c.token())
	awaitVoters(t, trio)
	for _, n := range nodes {
		n.routed(nodes...)
		n.start(unique("anew-" + n.name))
	}
	if s := c.subnets(); s["172.16.16.0/22"] != "e held" {
		t.Errorf("subnets %v", s)
	}
	sameState(t, nodes)
}

// TestFaultSurvivorsApart (real containerd): two survivors are recovered separately.
// Both have the next generation; when they meet, one of them is fenced, also over a
// restart of its process, and hands out nothing new. The one that the operator then
// recovers once more goes on, the other is taken back by itself.
func TestFaultSurvivorsApart(t *testing.T) {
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
