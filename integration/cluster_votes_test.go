//go:build release

package integration

import (
	"encoding/json"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/raftstore"
)

// TestReturnAfterRaftRemove: the fix that check prints brings a node back with its addresses, whether the node has seen
// its removal or not.
func TestReturnAfterRaftRemove(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 4, nodeOptions{})
	a, c, worker := nodes[0], nodes[2], nodes[3]
	form(nodes[:3])
	worker.startAgent()
	worker.join(a, a.token("--role", "node"))
	awaitVoters(t, nodes[:3])
	kept := map[*node]endpoint{c: c.start("kept-c"), worker: worker.start("kept-worker")}
	returnsByFix := func(n *node) {
		t.Helper()
		n.awaitStatus("membership ERR node was removed from Raft")
		n.refuses(7, "stellar node rm "+n.name, "cluster", "leave", "-y")
		n.refuses(6, "stellar cluster join", "ipam", "reserve", "172.30.0.0/22")
		findings := n.checkReport().Items
		if len(findings) == 0 || findings[0].Code != "membership" || slices.ContainsFunc(findings, func(f api.CheckFinding) bool { return f.Code == "no-leader" }) {
			t.Fatalf("findings: %+v", findings)
		}
		_, command, _ := strings.Cut(findings[0].Mend, "stellar ")
		n.cli(strings.Fields(command)...)
		n.cli("status")
		n.committed(time.Now(), unique("new"))
		if got := n.replicated(kept[n].Container); got != kept[n].Address {
			t.Errorf("%s has the address %s, and had %s", kept[n].Container, got, kept[n].Address)
		}
		awaitVoters(t, nodes[:3])
	}

	c.changesVotes(a, "2 voters", "ab", "raft", "remove", "-y", "c")
	returnsByFix(c)

	_ = c.stopAgent(syscall.SIGKILL) // A killed agent ends with an error.
	a.cli("raft", "remove", "-y", "c")
	a.cli("raft", "transfer-leader") // The old leader would still send the removal to c.
	c.startAgent()
	returnsByFix(c)

	a.cli("raft", "remove", "-y", worker.name)
	a.refuses(8, "worker node that was removed from Raft", "raft", "promote", worker.name)
	returnsByFix(worker)
	sameState(t, nodes)
}

// promotionTurn is long enough for the leader to undo a change of votes, if it is going to.
var promotionTurn = 2 * raftstore.DefaultConfig().StabilizeTime

func decodeOutput[T any](t testing.TB, out string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(out), &v); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return v
}

func (n *node) raftPeers() []api.RaftPeer {
	n.t.Helper()
	return decodeOutput[struct{ Items []api.RaftPeer }](n.t, n.cli("raft", "peers", "-o", "json")).Items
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
