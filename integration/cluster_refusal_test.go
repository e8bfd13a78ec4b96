//go:build release

package integration

import (
	"errors"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

// TestWipedMember: a member's data directory is gone, while its container runs.
func TestWipedMember(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2)
	a, b := nodes[0], nodes[1]
	a.leased(b.start("run"))
	a.eventually("b's endpoint is counted", func() error { // a second after its lease
		if plan := a.plan(); !regexp.MustCompile(`(?m)^b .* 1 +dev$`).MatchString(plan) {
			return errors.New(plan)
		}
		return nil
	})

	// Wiped: what runs belongs to an identity that is no more.
	_ = b.stopAgent(syscall.SIGKILL)
	b.wipe()
	a.statusOf("b", "lost")
	b.mayLog = "addresses of a former cluster"
	a.unchanged("a wiped node", func() {
		out, err := b.host.Output("timeout", append([]string{"20", binary}, b.args("--init")...)...)
		if err == nil || !strings.Contains(out, "addresses of a former cluster") {
			t.Errorf("a new cluster beside endpoints of another identity: %v\n%s", err, out)
		}
		b.startAgent()
		if out, err := b.tryJoin(a, a.token()); err == nil || !strings.Contains(err.Error(), "stellar agent reset") {
			t.Errorf("beside endpoints of another identity: %v %s", err, out)
		}
	})
	_ = b.stopAgent(syscall.SIGTERM)
	if out, err := b.host.Output(binary, "agent", "cleanup", "--yes", "--data-dir", b.dir+"/data", "--run-dir", b.dir+"/run"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	b.startAgent()
	a.unchanged("a name that is taken", func() {
		if out, err := b.tryJoin(a, a.token()); err == nil || !strings.Contains(err.Error(), "name is taken") {
			t.Errorf("without --replace: %v %s", err, out)
		}
	})
	if out, err := b.tryJoin(a, a.token(), "--replace", "b"); err != nil || !strings.Contains(out, "172.16.4.0/22") {
		t.Fatalf("with --replace: %v\n%s", err, out)
	}
	e := b.await("run", "attached")
	a.leased(e)
	b.reaches("run", "172.16.0.1")
	sameState(t, []*node{a, b})
}

// TestQuorumIsKept: what would leave fewer voters than are needed to decide is
// refused, whoever is asked, and changes nothing.
func TestQuorumIsKept(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	awaitVoters(t, nodes)
	leader, others := leaderIn(t, nodes, nodes[0])
	dead, alive := others[0], others[1]
	_ = dead.stopAgent(syscall.SIGKILL)
	leader.eventually("it is known to be gone", func() error {
		if out := leader.cli("raft", "peers"); !strings.Contains(out, "silent") {
			return os.ErrDeadlineExceeded
		}
		return nil
	})
	leader.unchanged("a removal that loses the quorum", func() {
		leader.refuses(7, "removal would lose quorum", "node", "rm", "-y", alive.name)
		leader.refuses(7, "quorum", "raft", "remove", "-y", alive.name)
		leader.refuses(7, "quorum", "raft", "demote", "-y", alive.name)
		alive.refuses(7, "quorum", "raft", "remove", "-y", leader.name)
		alive.refuses(7, "removal would lose quorum", "cluster", "leave", "-y")
		alive.refuses(7, "removal would lose quorum", "node", "rm", "-y", leader.name)
	})
	alive.start("still")
	dead.startAgent()
	awaitVoters(t, nodes)
	sameState(t, nodes)

	// With three that answer one may go, by its own wish.
	if out := dead.cli("cluster", "leave", "-y"); !strings.Contains(out, dead.name) {
		t.Errorf("leave:\n%s", out)
	}
	leader.eventually("it has left", func() error {
		if out := leader.cli("node", "ls", "--no-headers"); strings.Count(out, "\n") != 2 {
			return errors.New(out)
		}
		return nil
	})
}
