//go:build release

package integration

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// TestClusterLeaderLeaves: it does not while it runs something; then it hands over,
// leaves, and is missed by nobody. It can come back as a new member. The next leader leaves by force.
func TestClusterLeaderLeaves(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	awaitVoters(t, nodes)
	for _, n := range nodes {
		n.routed(nodes...)
	}
	leader, rest := leaderIn(t, nodes, nodes[0])
	leader.start("busy")
	if _, err := leader.run("cluster", "leave", "-y"); err == nil || !strings.Contains(err.Error(), "--force") {
		t.Errorf("left with an endpoint: %v", err)
	}
	if now, _ := leaderIn(t, nodes, rest[0]); now != leader {
		t.Errorf("%s leads after the refusal, %s led", now.name, leader.name)
	}
	subnet := leader.subnetOf(leader.name)
	if err := leader.containerd.Remove("default", "busy"); err != nil {
		t.Fatal(err)
	}
	leader.await("busy", "")
	e := rest[0].start("keep")
	lost := rest[1].pingingFrom(e.Address)
	leader.cli("agent", "log-level", "debug")
	leader.eventually("it leaves", func() error { // its lease is released a moment later
		_, err := leader.run("cluster", "leave", "-y")
		return err
	})
	// After an election another would lead as well, only later.
	if log, _ := os.ReadFile(leader.log); !strings.Contains(string(log), "starting leadership transfer") {
		t.Errorf("%s led and has left without handing over", leader.name)
	}
	gone(rest, subnet)
	wantSubnet(rest, subnet, "free")
	now, _ := leaderIn(t, nodes, rest[0])
	if now == leader {
		t.Errorf("%s still leads", leader.name)
	}
	for _, n := range rest {
		n.committed(time.Now(), unique("after"))
		if out := n.cli("raft", "peers"); strings.Count(out, "\n") != 3 {
			t.Errorf("raft peers on %s:\n%s", n.name, out)
		}
	}
	wantNoLoss(t, "the leader leaves", lost)
	sameState(t, rest)
	leader.awaitStatus("removed")

	if err := leader.stopAgent(syscall.SIGTERM); err != nil {
		t.Error(err)
	}
	if err := leader.removeData(); err != nil {
		t.Fatal(err)
	}
	leader.startAgent()
	leader.join(rest[0], rest[1].token())
	back := leader.start("back")
	rest[0].reaches("keep", back.Address)
	sameState(t, nodes)
	leaveByForce(t, nodes)
}

// TestFollowerPromoted: a follower becomes a server that votes, and what runs on it
// goes on; another is lost, returns and is removed.
func TestFollowerPromoted(t *testing.T) {
	t.Parallel()
	servers, followers, all := startFollowed(t)
	f, g := followers[0], followers[1]
	for _, n := range all {
		n.routed(all...)
	}
	run, other := f.start(unique("run")), servers[0].start(unique("other"))

	if out, err := f.run("raft", "promote", f.name); err == nil || !strings.Contains(out+err.Error(), "server") {
		t.Errorf("a follower has promoted itself: %v %s", err, out)
	}
	lost := f.pinging(run.Container, other.Address)
	servers[0].cli("raft", "promote", f.name)
	f.awaitReady()
	wantNoLoss(t, "a follower promoted", lost)
	if role, _ := servers[1].roleOf(f); role != "server" && role != "leader" {
		t.Errorf("%s is %q after its promotion", f.name, role)
	}
	awaitVoters(t, all[:4])
	f.start(unique("more"))
	sameState(t, all)

	_ = g.stopAgent(syscall.SIGKILL)
	servers[0].statusOf(g.name, "lost")
	g.returns()

	servers[0].cli("node", "rm", "-y", g.name)
	g.awaitStatus("removed from the cluster")
	if role, _ := servers[0].roleOf(g); role != "" {
		t.Errorf("%s is still listed as %q", g.name, role)
	}
}

// leaveByForce lets the leader leave with an endpoint, which keeps its packets. Its subnet is quarantined, and the
// cluster goes on.
func leaveByForce(t *testing.T, nodes []*node) {
	awaitVoters(t, nodes)
	leader, rest := leaderIn(t, nodes, nodes[0])
	subnet := leader.subnetOf(leader.name)
	stays := leader.start("stays")
	lost := leader.pinging("stays", "192.0.2.254")
	leader.cli("cluster", "leave", "-y", "--force")
	gone(rest, subnet)
	wantSubnet(rest, subnet, "quarantined")
	leader.runContainer(testx.Run{ID: "new", Labels: networked()})
	leader.eventually("the new container is refused", func() error {
		es, err := leader.list()
		if e := es["default/new"]; err != nil || e.Address != "" || !strings.Contains(e.Reason, "removed") {
			return errorText(e.State + " " + e.Address + ": " + e.Reason)
		}
		return nil
	})
	wantNoLoss(t, "left by force", lost)
	if e := leader.endpoints()["default/stays"]; e.Address != stays.Address {
		t.Errorf("what stays: %+v, was %+v", e, stays)
	}
	for _, n := range rest {
		n.committed(time.Now(), unique("after"))
	}
	sameState(t, rest)
}

// pingingFrom starts a container that pings addr until the returned function is called.
func (n *node) pingingFrom(addr string) func() (int, int) {
	n.t.Helper()
	e := n.start(unique("ping"))
	return n.pinging(e.Container, addr)
}
