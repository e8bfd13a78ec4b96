package membership

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// parseQuorum reads one word for each control node. The nodes are named a, b, c and so on, and a leads. A word is
// "voter" or "spare", optionally followed by "/silent", "/stalled", "/dead", "/demoted" or "/draining".
func parseQuorum(target int, members string) Quorum {
	q := Quorum{Target: target}
	for i, word := range strings.Fields(members) {
		kind, condition, _ := strings.Cut(word, "/")
		name := string(rune('a' + i))
		m := RaftMember{RaftPeer: api.RaftPeer{Node: name, ID: name, State: api.RaftFollower, Voter: kind == "voter"}}
		m.Demoted, m.Eligible = condition == "demoted", condition != "demoted" && condition != "draining"
		switch {
		case i == 0:
			m.State = api.RaftLeader
		case condition == "silent":
			m.State, m.LastContact = api.RaftSilent, time.Second
		case condition == "stalled":
			m.State = api.RaftStalled
		case condition == "dead":
			m.State, m.LastContact = api.RaftSilent, time.Hour
		}
		q.Members = append(q.Members, m)
		if !m.Demoted {
			q.controlNodes = append(q.controlNodes, ipam.NodeID(name))
		}
	}
	return q
}

func nameIsID(id ipam.NodeID) string { return string(id) }

func TestQuorumStatus(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		target      int
		members     string
		state       api.CheckState
		reason, fix string
	}{
		{3, "voter", api.OK, "1 voter; the cluster tolerates no failure", ""},
		{3, "voter spare/dead", api.OK, "1 voter; the cluster tolerates no failure", ""},
		{3, "voter voter voter spare/dead", api.OK, "3 voters; the cluster tolerates 1 failure", ""},
		{3, "voter voter voter/silent spare", api.Warn, "2 of 3 voters answer; the cluster tolerates no failure; no answer from c", "on node c: stellar check"},
		{5, "voter voter voter voter voter/dead", api.Warn, "4 of 5 voters answer; the cluster tolerates 1 failure; no answer from e", "on node e: stellar check"},
		{5, "voter voter voter spare spare/dead", api.Warn, "3 voters; the cluster tolerates 1 failure; 5 nodes should vote, but there is no answer from e", "on node e: stellar check"},
		{3, "voter voter voter/stalled", api.Warn, "3 voters; the cluster tolerates no failure; new entries are not stored on c", "on node c: stellar check"},
		{3, "voter voter/silent voter/stalled", api.Warn, "2 of 3 voters answer; the cluster tolerates no failure; new entries are not stored on c, so no change is committed; no answer from b", "on node b: stellar check"},
		{3, "voter voter voter spare/stalled", api.OK, "3 voters; the cluster tolerates 1 failure", ""},
		{3, "voter voter spare/demoted", api.OK, "2 voters; the cluster tolerates no failure; demoted: c", "on node a: stellar raft promote c"},
		{3, "voter voter", api.OK, "2 voters; the cluster tolerates no failure", "on node a: stellar raft demote b"},
		{3, "voter voter spare", api.OK, "2 voters; the cluster tolerates no failure", ""},
	} {
		state, reason, fix := parseQuorum(tt.target, tt.members).evaluate(nameIsID)
		if state != tt.state || reason != tt.reason || !strings.HasSuffix(fix, tt.fix) || (fix == "") != (tt.fix == "") {
			t.Errorf("%s: %s, %q, fix %q; want %s, %q, fix %q", tt.members, state, reason, fix, tt.state, tt.reason, tt.fix)
		}
	}
}

// TestQuorumWithout removes the last member.
func TestQuorumWithout(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		target                 int
		members                string
		wantTarget, wantVoters int
	}{
		{3, "voter voter voter", 3, 2},
		{3, "voter voter spare voter", 3, 3},
		{3, "voter voter spare/demoted voter", 3, 2},
		{3, "voter spare spare voter", 3, 3},
		{5, "voter voter voter voter voter", 3, 4},
		{5, "voter voter voter voter spare voter", 3, 4},
		{5, "voter voter voter voter voter voter", 5, 5},
		{5, "voter voter voter voter voter spare/dead", 5, 5},
		{5, "voter voter voter spare/dead spare/dead", 3, 3},
		{5, "voter voter voter voter/dead voter", 3, 4},
		{5, "voter voter voter voter/dead spare voter", 3, 4},
		{3, "voter voter spare/stalled voter", 3, 2},
		{5, "voter voter voter voter/draining voter", 3, 3},
		{5, "voter voter voter voter voter voter/demoted", 5, 5},
		{7, "voter voter voter voter voter voter voter", 5, 6},
	} {
		q := parseQuorum(tt.target, tt.members)
		after := q.Without(ipam.NodeID(q.Members[len(q.Members)-1].ID)).Settled()
		if after.Target != tt.wantTarget || after.Count().Voters != tt.wantVoters || !after.IsSettled() {
			t.Errorf("%s: target %d with %d voters, want %d with %d", tt.members, after.Target, after.Count().Voters, tt.wantTarget, tt.wantVoters)
		}
	}
}

func TestReachedTarget(t *testing.T) {
	t.Parallel()
	for voters, want := range map[int]int{1: 3, 4: 3, 5: 5, 6: 5, 7: 7, 9: 7} {
		if got := parseQuorum(3, strings.Repeat("voter ", voters)+"voter/demoted spare").ReachedTarget(); got != want {
			t.Errorf("%d voters reach the target %d, want %d", voters, got, want)
		}
	}
}

func TestMergeReportsWithoutLeader(t *testing.T) {
	t.Parallel()
	got := mergeReports([]api.RaftPeer{{ID: "a"}, {ID: "b"}, {ID: "c", State: api.RaftLeader}}, map[string]api.RaftStats{
		"a": {State: api.RaftCandidate, Term: 4, LastIndex: 90, CommitIndex: 88, LastContact: time.Minute},
		"b": {State: api.RaftFollower, Term: 3, LastIndex: 70, CommitIndex: 70, LastContact: -1},
	}, false)
	want := []api.RaftPeer{
		{ID: "a", State: api.RaftCandidate, Term: 4, CommitIndex: 88, LastContact: time.Minute},
		{ID: "b", State: api.RaftFollower, Term: 3, CommitIndex: 70, LastContact: -1, TrailsLeaderBy: 20},
		{ID: "c", State: api.RaftSilent, LastContact: -1, TrailsLeaderBy: -1},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestRaftEvents(t *testing.T) {
	t.Parallel()
	observe := func(leader ipam.NodeID, term uint64, voters string) raftObservation {
		o := raftObservation{leader: leader, term: term}
		for _, id := range []string{"a", "b", "c", "d"} {
			o.members = append(o.members, raftstore.Peer{ID: ipam.NodeID(id), Voter: strings.Contains(voters, id)})
		}
		return o
	}
	var before raftObservation
	for _, step := range []struct {
		now  raftObservation
		want []string
	}{
		{observe("a", 2, "abc"), []string{"leader a: a is the leader in term 2"}},
		{observe("a", 2, "abc"), nil},
		{observe("a", 4, "abc"), []string{"leader a: a is the leader in term 4"}},
		{observe("", 4, "abc"), []string{"leader a: this node has lost contact with the leader a"}},
		{observe("", 5, "abc"), nil},
		{observe("b", 5, "bcd"), []string{"leader b: b is the leader in term 5", "vote a: a has lost its vote (voters: 3)", "vote d: d has become a voter (voters: 3)"}},
	} {
		var got []string
		for _, e := range step.now.changesSince(before, nameIsID) {
			got = append(got, e.kind+" "+e.subject+": "+e.message)
		}
		if !slices.Equal(got, step.want) {
			t.Errorf("events %q, want %q", got, step.want)
		}
		before = step.now
	}
}
