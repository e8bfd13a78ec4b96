//go:build release

package integration

import (
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/api"
)

// raftBed has three voters and a worker in Raft. The commands are typed on the voter control or on the worker. They
// name the voter target. With one voter down, that is third; without a quorum, target is down too.
type raftBed struct {
	t                              *testing.T
	control, target, third, worker *node
	down                           []*node
	snapshot                       string
}

// raftCase is one subcommand of `stellar raft`.
type raftCase struct {
	args string // TARGET, THIRD and FILE are replaced
	// onControl and onWorker are the exit codes in a healthy cluster, with one voter down, and without a quorum.
	onControl, onWorker [3]int
	// verify compares the JSON output of a successful command with the cluster. It may be nil.
	verify  func(b *raftBed, at *node, out string)
	changes bool // a successful command changes the leader or the voters
}

var raftCases = []raftCase{
	{args: "peers", verify: (*raftBed).verifyPeers},
	{args: "stats", verify: (*raftBed).verifyTolerance},
	{args: "hash", verify: (*raftBed).verifyHash},
	{args: "snapshot save FILE.new", verify: (*raftBed).verifySnapshot},
	{args: "snapshot inspect FILE", verify: (*raftBed).verifySnapshot},
	{args: "snapshot restore --dry-run FILE", onControl: [3]int{0, 0, 6}, onWorker: [3]int{8, 8, 6}},
	{args: "recover --data-dir DATA", onControl: [3]int{7, 7, 7}, onWorker: [3]int{7, 7, 7}},
	{args: "transfer-leader", onControl: [3]int{0, 0, 6}, onWorker: [3]int{8, 8, 8}, verify: (*raftBed).verifyLeader, changes: true},
	{args: "transfer-leader THIRD", onControl: [3]int{0, 7, 6}, onWorker: [3]int{8, 8, 8}, verify: (*raftBed).verifyLeader, changes: true},
	{args: "promote TARGET", onControl: [3]int{0, 0, 6}, onWorker: [3]int{8, 8, 8}, verify: (*raftBed).verifyChange, changes: true},
	{args: "demote TARGET", onControl: [3]int{0, 7, 6}, onWorker: [3]int{8, 8, 8}, verify: (*raftBed).verifyChange, changes: true},
	{args: "demote THIRD", onControl: [3]int{0, 0, 6}, onWorker: [3]int{8, 8, 8}, verify: (*raftBed).verifyChange, changes: true},
	{args: "remove TARGET", onControl: [3]int{0, 7, 6}, onWorker: [3]int{8, 8, 8}, verify: (*raftBed).verifyChange, changes: true},
	{args: "remove THIRD", onControl: [3]int{0, 0, 6}, onWorker: [3]int{8, 8, 8}, verify: (*raftBed).verifyChange, changes: true},
}

// TestRaftCommands: what a subcommand of raft prints is still true after the leader has had its turn, and a command
// that fails changes no vote.
func TestRaftCommands(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 4, nodeOptions{})
	form(nodes[:3])
	b := &raftBed{t: t, control: nodes[0], target: nodes[1], third: nodes[2], worker: nodes[3], snapshot: filepath.Join(t.TempDir(), "snapshot")}
	b.worker.startAgent()
	b.worker.join(b.control, b.control.token("--role", "node"))
	awaitVoters(t, nodes[:3])
	b.control.cli("raft", "snapshot", "save", b.snapshot)
	for condition, down := range [][]*node{nil, {b.third}, {b.third, b.target}} {
		b.enter(down)
		for _, c := range raftCases {
			b.run(c, b.worker, c.onWorker[condition])
			b.run(c, b.control, c.onControl[condition])
		}
	}
}

func (b *raftBed) run(c raftCase, at *node, wantCode int) {
	b.t.Helper()
	names := strings.NewReplacer("TARGET", b.target.name, "THIRD", b.third.name, "FILE", b.snapshot, "DATA", filepath.Join(at.dir, "data"))
	b.t.Logf("%d down, on %s: raft %s", len(b.down), at.name, c.args)
	out, err := at.run(slices.Concat([]string{"raft"}, strings.Fields(names.Replace(c.args)), []string{"-y", "-o", "json"})...)
	if code := exitCodeOf(b.t, err); code != wantCode {
		b.t.Errorf("exit code %d, want %d: %v\n%s", code, wantCode, err, out)
	}
	if err != nil {
		if voters := b.control.voterNames(); voters != "abc" {
			b.t.Fatalf("a failed command has left the voters %s", voters)
		}
		return
	}
	if c.changes {
		time.Sleep(promotionTurn)
	}
	if c.verify != nil {
		c.verify(b, at, out)
	}
	if c.changes && b.control.voterNames() != "abc" {
		b.enter(b.down)
	}
}

// enter gives all three control nodes their votes, and then kills the agents of down.
func (b *raftBed) enter(down []*node) {
	b.t.Helper()
	for _, n := range b.down {
		n.startAgent() // A node that was removed from Raft does not become ready.
	}
	for _, n := range []*node{b.target, b.third} {
		n.eventually(n.name+" is promoted", func() error {
			_, err := b.control.run("raft", "promote", n.name)
			return err
		})
	}
	awaitVoters(b.t, []*node{b.control, b.target, b.third})
	b.down = down
	for _, n := range down {
		_ = n.stopAgent(syscall.SIGKILL) // A killed agent ends with an error.
	}
	for _, n := range []*node{b.control, b.worker} {
		n.awaitStatus([]string{"quorum OK 3 voters", "quorum WARN 2 of 3 voters answer; the cluster tolerates no failure", "leader WARN"}[len(down)])
	}
}

func (b *raftBed) isDown(name string) bool {
	return slices.ContainsFunc(b.down, func(n *node) bool { return n.name == name })
}

func (b *raftBed) verifyPeers(at *node, out string) {
	peers, own := decodeOutput[struct{ Items []listedPeer }](b.t, out).Items, b.control.raftStats()
	if len(peers) != 4 {
		b.t.Errorf("want four members:\n%s", out)
	}
	for _, p := range peers {
		rightRole := p.Voter == (p.Node != b.worker.name) && (p.State == api.RaftLeader) == (p.Node == own.Leader)
		hasFigures := p.Term > 0 && p.CommitIndex > 0 && p.TrailsLeaderBy >= 0 && p.LastContactMs != nil
		down := b.isDown(p.Node)
		if !rightRole || (p.State == api.RaftSilent) != down || hasFigures == down {
			b.t.Errorf("the leader is %q, and %s is wrong:\n%s", own.Leader, p.Node, out)
		}
	}
	if table := at.cli("raft", "peers"); strings.Count(table, peers[0].ID) != 1 {
		b.t.Errorf("want each ID once:\n%s", table)
	}
}

// verifyTolerance compares `raft stats`, the metric and `check` with the number of voters that are down.
func (b *raftBed) verifyTolerance(at *node, out string) {
	want := max(0, 1-len(b.down))
	if got := decodeOutput[api.RaftStats](b.t, out).Tolerates; got != want {
		b.t.Errorf("tolerates %d, want %d", got, want)
	}
	if got := at.metric(b.t, "stellar_raft_failure_tolerance"); got != want {
		b.t.Errorf("the metric is %d, want %d", got, want)
	}
	findings := at.checkReport().Items
	warns := slices.ContainsFunc(findings, func(f api.CheckFinding) bool {
		return f.Code == "quorum" && strings.Contains(f.Message, "tolerates no failure; no answer from "+b.third.name)
	})
	if warns != (len(b.down) == 1) {
		b.t.Errorf("findings: %+v", findings)
	}
}

func (b *raftBed) verifyHash(at *node, out string) {
	printed := decodeOutput[api.RaftHash](b.t, out)
	other := decodeOutput[api.RaftHash](b.t, b.control.cli("raft", "hash", "-o", "json"))
	if printed.Node != at.name || printed.Hash == "" || (printed.Index == other.Index && printed.Hash != other.Hash) {
		b.t.Errorf("%+v, and on %s %+v", printed, b.control.name, other)
	}
}

func (b *raftBed) verifySnapshot(_ *node, out string) {
	cluster := decodeOutput[api.StatusReport](b.t, b.control.cli("status", "-o", "json")).Cluster
	if !strings.Contains(out, `"`+cluster+`"`) {
		b.t.Errorf("want the cluster %s:\n%s", cluster, out)
	}
}

func (b *raftBed) verifyLeader(at *node, out string) {
	printed := decodeOutput[struct{ Leader string }](b.t, out).Leader
	if leader := b.worker.raftStats().Leader; printed != leader {
		b.t.Errorf("printed the leader %q, but %q leads", printed, leader)
	}
	if events := at.cli("events", "--type", "leader", "--tail", "1"); !strings.Contains(events, printed+" is the leader") {
		b.t.Errorf("events:\n%s", events)
	}
}

func (b *raftBed) verifyChange(at *node, out string) {
	printed, voters := decodeOutput[listedPeer](b.t, out), b.control.voterNames()
	if printed.Voter != strings.Contains(voters, printed.Node) {
		b.t.Errorf("the voters are %s:\n%s", voters, out)
	}
	want := api.RaftQuorum{Voters: len(voters), Tolerates: b.control.raftStats().Tolerates}
	for _, name := range voters {
		if !b.isDown(string(name)) {
			want.Answering++
		}
	}
	if printed.Quorum == nil || *printed.Quorum != want {
		b.t.Errorf("want the quorum %+v:\n%s", want, out)
	}
	if events := at.cli("events", "--type", "vote", "--tail", "1"); !printed.Voter && !strings.Contains(events, printed.Node+" has lost its vote") {
		b.t.Errorf("events:\n%s", events)
	}
}
