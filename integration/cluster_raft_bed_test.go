//go:build release

package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/raftstore"
)

// promotionTurn is long enough for the leader to undo a change of votes, if it is going to.
var promotionTurn = 2 * raftstore.DefaultConfig().StabilizeTime

// listedPeer is a member of Raft in the JSON of the commands.
type listedPeer struct {
	api.RaftPeer
	LastContactMs *float64 `json:"lastContactMs"`
}

func decodeOutput[T any](t testing.TB, out string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(out), &v); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return v
}

// exitCodeOf returns the exit code in an error of node.run.
func exitCodeOf(t testing.TB, err error) int {
	t.Helper()
	if err == nil {
		return 0
	}
	exit, ok := errors.AsType[*exec.ExitError](err)
	if !ok {
		t.Fatal(err)
	}
	return exit.ExitCode()
}

func (n *node) raftPeers() []listedPeer {
	n.t.Helper()
	return decodeOutput[struct{ Items []listedPeer }](n.t, n.cli("raft", "peers", "-o", "json")).Items
}

func (n *node) raftStats() api.RaftStats {
	n.t.Helper()
	return decodeOutput[api.RaftStats](n.t, n.cli("raft", "stats", "-o", "json"))
}

// voterNames returns the sorted names of the voters, without separators.
func (n *node) voterNames() string {
	n.t.Helper()
	var names []string
	for _, p := range n.raftPeers() {
		if p.Voter {
			names = append(names, p.Node)
		}
	}
	slices.Sort(names)
	return strings.Join(names, "")
}

// awaitVoterNames waits until exactly these nodes vote. timer is how long the cluster is known to wait first.
func (n *node) awaitVoterNames(timer time.Duration, want string) {
	n.t.Helper()
	n.eventuallyAfter(timer, "the voters are "+want, func() error {
		if got := n.voterNames(); got != want {
			return fmt.Errorf("the voters are %s", got)
		}
		return nil
	})
}

// changesVotes types a command, which must print the quorum. The voters must be as wanted at once, and after the
// leader has had its turn. witness is a node that stays in Raft.
func (n *node) changesVotes(witness *node, quorum, voters string, args ...string) {
	n.t.Helper()
	if out := n.cli(args...); !strings.Contains(out, quorum) {
		n.t.Errorf("%v does not print %q:\n%s", args, quorum, out)
	}
	if n == witness && witness.voterNames() != voters {
		n.t.Errorf("%v has returned before the voters are %s", args, voters)
	}
	time.Sleep(promotionTurn)
	if got := witness.voterNames(); got != voters {
		n.t.Fatalf("after %v the voters are %s, want %s", args, got, voters)
	}
}
