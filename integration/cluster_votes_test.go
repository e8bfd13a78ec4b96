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

// TestVotesStayAsSet: a demotion lasts until a promotion, and each command says what the cluster then tolerates.
func TestVotesStayAsSet(t *testing.T) {
	t.Parallel()
	const none, one = "; the cluster tolerates no failure", "; the cluster tolerates 1 failure"
	nodes := newNodes(t, 4, nodeOptions{})
	a, b, c, d := nodes[0], nodes[1], nodes[2], nodes[3]
	form(nodes[:3])
	awaitVoters(t, nodes[:3])
	d.startAgent()
	d.join(a, a.token())

	for range 12 { // b is the old leader, the new leader, or neither.
		before := b.raftStats().Leader
		printed := strings.TrimSpace(b.cli("raft", "transfer-leader", "-o", "name"))
		if now := b.raftStats().Leader; printed == before || printed != now {
			t.Errorf("printed %q; the leader was %q, and is %q", printed, before, now)
		}
	}
	a.cli("raft", "transfer-leader", "c")
	c.changesVotes(c, "3 voters"+one, "abd", "raft", "demote", "c")
	a.changesVotes(a, "2 voters"+none, "ab", "raft", "demote", "d")
	if advice := strings.Join(b.checkReport().Advice, "\n"); !strings.Contains(advice, "stellar raft promote c") {
		t.Errorf("check with two voters: %q", advice)
	}
	a.changesVotes(a, "1 voter"+none, "a", "raft", "demote", "b")
	a.refuses(7, "last voter", "raft", "demote", "a")
	a.refuses(7, "stellar raft promote b --force", "cluster", "leave", "-y")
	a.refuses(7, "b is no longer demoted, but has no vote yet", "raft", "promote", "b")
	a.changesVotes(a, "3 voters"+one, "abc", "raft", "promote", "c")

	a.cli("node", "drain", "d")
	a.refuses(7, "stellar node drain d --off", "raft", "promote", "d")
	a.cli("node", "drain", "d", "--off")
	a.cli("node", "drain", "c")
	a.refuses(7, "stellar node drain c --off", "raft", "transfer-leader", "c")
	a.cli("node", "drain", "c", "--off")

	a.changesVotes(a, "4 voters"+one, "abcd", "raft", "promote", "d")
	a.changesVotes(a, "3 voters"+one, "abc", "node", "rm", "-y", "d")
	c.changesVotes(a, "2 voters"+none, "ab", "cluster", "leave", "-y")
}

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
