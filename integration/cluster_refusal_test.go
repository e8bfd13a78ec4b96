//go:build release

package integration

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
)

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
