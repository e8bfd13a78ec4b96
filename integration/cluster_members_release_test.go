//go:build release

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// TestClusterLeaderLeaves: it does not while it runs something; then it hands over,
// leaves, and is missed by nobody. It can come back as a new member.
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
	leader.eventually("it knows that it has left", func() error {
		if out, _ := leader.run("status"); !strings.Contains(out, "removed") {
			return errorText(out)
		}
		return nil
	})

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
}

// TestClusterAnyNodeAnswers: commands go to whoever can carry them out.
func TestClusterAnyNodeAnswers(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	awaitVoters(t, nodes)
	leader, others := leaderIn(t, nodes, nodes[0])
	follower := others[0]

	var peers, stats string
	for _, n := range nodes {
		peers, stats = n.cli("raft", "peers"), n.cli("raft", "stats", "-o", "json")
		if strings.Count(peers, "follower")+strings.Count(peers, "leader") < 1 {
			t.Errorf("raft peers on %s:\n%s", n.name, peers)
		}
		if out := n.cli("node", "ls"); strings.Count(out, "ready") != 3 {
			t.Errorf("node ls on %s:\n%s", n.name, out)
		}
		block := fmt.Sprintf("172.30.%d.", 4*(n.name[0]-'a'))
		n.cli("ipam", "reserve", block+"0/22", "--reason", "asked of "+n.name)
		for _, other := range nodes { // at once, whoever is asked
			if out := other.cli("ipam", "show", "--linearizable", block+"1"); !strings.Contains(out, "asked of "+n.name) {
				t.Errorf("ipam show --linearizable on %s, after it was reserved on %s:\n%s", other.name, n.name, out)
			}
			if out := other.cli("ipam", "ls", "--linearizable"); strings.Count(out, "held") != 3 {
				t.Errorf("ipam ls --linearizable on %s:\n%s", other.name, out)
			}
		}
	}
	t.Logf("raft peers:\n%s\nraft stats:\n%s", peers, stats)

	// A follower's token is as good as the leader's.
	token := follower.token()
	if out := leader.cli("cluster", "token", "ls"); !strings.Contains(out, "valid") {
		t.Errorf("token ls:\n%s\n%s", out, token[:4])
	}

	for _, to := range others {
		follower.cli("raft", "transfer-leader", to.name)
		now, _ := leaderIn(t, nodes, to) // a third node hears of it a moment later
		if now != to {
			t.Errorf("%s leads, want %s", now.name, to.name)
		}
		for _, n := range nodes {
			n.start(unique("led-by-" + to.name))
		}
	}
	sameState(t, nodes)
}

// TestFollowerPromoted: a follower becomes a server that votes, and what runs on it
// goes on; another is removed, and a third comes back with a damaged snapshot.
func TestFollowerPromoted(t *testing.T) {
	t.Parallel()
	servers, followers, all := startFollowed(t)
	f, g := followers[0], followers[1]
	for _, n := range all {
		n.routed(all...)
	}
	run, other := f.start(unique("run")), servers[0].start(unique("other"))

	// The snapshot of one is damaged.
	_ = g.stopAgent(syscall.SIGTERM)
	path := filepath.Join(g.dir, "data", "raft", "state.snapshot")
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	data[len(data)/2] ^= 1
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	g.startAgent()
	g.awaitReady()
	sameState(t, all)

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
	servers[0].eventually(f.name+" votes", func() error {
		out := servers[0].cli("raft", "peers", "--no-headers")
		for line := range strings.Lines(out) {
			if strings.HasPrefix(line, f.name+" ") && strings.Contains(line, " yes ") {
				return nil
			}
		}
		return fmt.Errorf("%s", out)
	})
	f.start(unique("more"))
	sameState(t, all)

	_ = g.stopAgent(syscall.SIGKILL)
	servers[0].eventually("a follower that is off is lost", func() error {
		if _, status := servers[0].roleOf(g); status != "lost" {
			return fmt.Errorf("%s is %q", g.name, status)
		}
		return nil
	})
	g.startAgent()
	g.awaitReady()

	servers[0].cli("node", "rm", "-y", g.name)
	g.eventually("the removed follower knows", func() error {
		if out, _ := g.run("status"); !strings.Contains(out, "removed from the cluster") {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
	if role, _ := servers[0].roleOf(g); role != "" {
		t.Errorf("%s is still listed as %q", g.name, role)
	}
}

// TestClusterLeaveByForce: even with endpoints, which keep their packets; the subnet
// is quarantined and the cluster goes on.
func TestClusterLeaveByForce(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	awaitVoters(t, nodes)
	for _, n := range nodes {
		n.routed(nodes...)
	}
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
