package membership

import (
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/ipam"
)

func summarize(events []raftEvent) string {
	var parts []string
	for _, e := range events {
		parts = append(parts, e.kind+" "+e.subject)
	}
	return strings.Join(parts, ", ")
}

func TestJoinAndRemovalEvents(t *testing.T) {
	t.Parallel()
	a, b, successor := ipam.Node{ID: "1", Name: "a"}, ipam.Node{ID: "3", Name: "b"}, ipam.Node{ID: "2", Name: "b"}
	longGone, replaced := ipam.Node{ID: "0", Name: "old", Removed: true}, ipam.Node{ID: "3", Name: "b", Removed: true}
	var log memberLog
	for _, step := range []struct {
		name  string
		nodes []ipam.Node
		want  string
	}{
		{"the agent starts", []ipam.Node{longGone, a}, ""},
		{"b joins", []ipam.Node{longGone, a, b}, "node-joined b"},
		{"an old snapshot is restored", []ipam.Node{longGone, a}, ""},
		{"b registers again", []ipam.Node{longGone, a, b}, ""},
		{"b is replaced", []ipam.Node{a, successor, replaced}, "node-removed b, node-joined b"},
		{"nothing changes", []ipam.Node{a, successor, replaced}, ""},
	} {
		if got := summarize(log.update(step.nodes)); got != step.want {
			t.Errorf("%s: events %q, want %q", step.name, got, step.want)
		}
	}
}

func TestLossAndReturnEvents(t *testing.T) {
	t.Parallel()
	statuses := map[rune]string{'+': api.NodeReady, '-': api.NodeLost, '?': api.NodeUnknown}
	for _, tt := range []struct {
		name, surveys, want string
		isSettled           bool
	}{
		{"a restart", "+---+", "", true},
		{"a suspect", "+---", "", false},
		{"a loss", "+--------", "node-lost b", true},
		{"a loss and a return", "+-----++", "node-lost b, node-returned b", true},
		{"an election during a loss", "+----??----", "node-lost b", true},
		{"no result", "+?", "", false},
		{"misses that are not consecutive", "+--?--", "", false},
		{"a slow reconnection to this agent", "--------+", "", true},
		{"a loss before the start", strings.Repeat("-", 20), "", true},
		{"its end", strings.Repeat("-", 20) + "+", "node-returned b", true},
	} {
		var log memberLog
		log.update([]ipam.Node{{ID: "1", Name: "b"}})
		var all, events []raftEvent
		var isSettled bool
		for _, result := range tt.surveys {
			events, isSettled = log.noteSurvey(survey{"1": statuses[result]})
			all = slices.Concat(all, events)
		}
		if got := summarize(all); got != tt.want || isSettled != tt.isSettled {
			t.Errorf("%s: events %q, settled %t; want %q, %t", tt.name, got, isSettled, tt.want, tt.isSettled)
		}
	}
}

func TestAgentStatus(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name      string
		id        ipam.NodeID
		hasLeader bool
		machine   monitor.State
		want      string
	}{
		{"a voter of which only the machine answers", "voter", false, monitor.Alive, api.NodeUnknown},
		{"a follower while the servers are down", "follower", false, monitor.Alive, api.NodeUnknown},
		{"a dead follower while the servers are down", "follower", false, monitor.Dead, api.NodeLost},
		{"a follower whose agent is stopped", "follower", true, monitor.Alive, api.NodeLost},
	} {
		p := Presence{
			Raft: map[ipam.NodeID]string{"voter": ""}, Peers: monitor.Snapshot{tt.id: {State: tt.machine}},
			Following: Following{raft: map[ipam.NodeID]bool{"voter": true}, complete: true},
		}
		if got := p.agentStatus(ipam.Node{ID: tt.id}, tt.hasLeader); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
}
