package membership

import (
	"slices"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/ipam"
)

func TestPresence(t *testing.T) {
	t.Parallel()
	const id, none = "m", "not in Raft"
	alive, dead := monitor.Peer{State: monitor.Alive}, monitor.Peer{State: monitor.Dead}
	told, heard, untold := Following{complete: true}, Following{complete: true, Heard: map[ipam.NodeID]bool{id: true}}, Following{unanswered: true}
	silent := Following{unanswered: true, silent: map[ipam.NodeID]bool{id: true}}
	for name, tt := range map[string]struct {
		role      ipam.Role
		raft      string
		following Following
		peer      monitor.Peer
		want      string
	}{
		"a server that a recovery left behind":   {ipam.RoleServer, none, told, monitor.Peer{}, api.NodeLost},
		"a follower that is being promoted":      {ipam.RoleServer, none, heard, alive, api.NodeReady},
		"a stopped agent in Raft":                {ipam.RoleServer, api.RaftSilent, told, alive, api.NodeLost},
		"a stopped follower":                     {ipam.RoleNode, none, told, alive, api.NodeLost},
		"a follower whose tunnel is blocked":     {ipam.RoleNode, none, heard, dead, api.NodeReady},
		"no leader, a dead server":               {ipam.RoleServer, "", told, dead, api.NodeLost},
		"no leader, a live server":               {ipam.RoleServer, "", told, alive, api.NodeReady},
		"no leader, a stopped agent":             {ipam.RoleServer, "", silent, alive, api.NodeLost},
		"a voter that the leader hears":          {ipam.RoleServer, api.RaftFollower, silent, alive, api.NodeReady},
		"no leader, a server that never answers": {ipam.RoleServer, "", told, monitor.Peer{Unanswered: 3}, api.NodeUnknown},
		"no server, a neighbour":                 {ipam.RoleNode, none, untold, alive, api.NodeReady},
		"no server, a dead neighbour":            {ipam.RoleNode, none, untold, dead, api.NodeLost},
		"no server, behind the dead relay":       {ipam.RoleNode, none, untold, monitor.Peer{State: monitor.Dead, RelayDown: true}, api.NodeUnknown},
		"no server, not probed":                  {ipam.RoleNode, none, untold, monitor.Peer{}, api.NodeUnknown},
	} {
		p := Presence{Raft: map[ipam.NodeID]string{"other": "leader"}, Following: tt.following, Peers: monitor.Snapshot{id: tt.peer}}
		p.Following.raft = map[ipam.NodeID]bool{"other": true}
		if tt.raft != none {
			p.Raft[id], p.Following.raft[id] = tt.raft, true
		}
		if got := p.Status(ipam.Node{ID: id, Role: tt.role}); got != tt.want {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
	untold.raft = map[ipam.NodeID]bool{"other": true}
	if got := (Presence{Following: untold, self: id}).Status(ipam.Node{ID: id}); got != api.NodeReady {
		t.Errorf("a follower that no server answers describes itself as %s", got)
	}
}

func TestUsableRelays(t *testing.T) {
	t.Parallel()
	alive, dead := monitor.Peer{State: monitor.Alive}, monitor.Peer{State: monitor.Dead}
	hidden := []ipam.Node{{ID: "home1"}, {ID: "home2"}}
	for name, tt := range map[string]struct {
		peers monitor.Snapshot
		lost  []ipam.NodeID // whose agents are out of touch
		want  []ipam.NodeID
	}{
		"all is well":          {monitor.Snapshot{"home1": alive, "home2": alive, "near": alive, "far": alive}, nil, []ipam.NodeID{"self", "near", "far"}},
		"another node's UDP":   {monitor.Snapshot{"home1": alive, "home2": alive, "near": alive, "far": dead}, nil, []ipam.NodeID{"self", "near"}},
		"one home's UDP":       {monitor.Snapshot{"home1": dead, "home2": alive, "near": alive, "far": alive}, []ipam.NodeID{"near"}, []ipam.NodeID{"self", "far"}},
		"this site's UDP":      {monitor.Snapshot{"home1": dead, "home2": dead, "near": alive, "far": dead}, nil, []ipam.NodeID{"far"}},
		"both homes are off":   {monitor.Snapshot{"home1": dead, "home2": dead, "near": alive, "far": dead}, []ipam.NodeID{"home1", "home2"}, []ipam.NodeID{"self", "near"}},
		"nobody is probed yet": {nil, nil, []ipam.NodeID{"self", "near", "far"}},
	} {
		usable := usableRelays(tt.peers, hidden, func(m ipam.Node) bool { return !slices.Contains(tt.lost, m.ID) })
		got := slices.DeleteFunc([]ipam.NodeID{"self", "near", "far"}, func(id ipam.NodeID) bool { return !usable(ipam.Node{ID: id}) })
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: usable are %v, want %v", name, got, tt.want)
		}
	}
}
