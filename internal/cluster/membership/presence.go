package membership

import (
	"context"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/ipam"
)

// unansweredProbes is after how many probes a peer that has never answered is not ready any more.
const unansweredProbes = 3

// Presence is what this node knows about which members are up. The servers' connections to the
// agents count first. Where the servers cannot tell, the peer monitor does.
type Presence struct {
	// Raft has the state of each member of Raft: api.RaftSilent, another one, or "" if not known.
	Raft      map[ipam.NodeID]string
	Following Following
	Peers     monitor.Snapshot
}

// presence asks the leader and the servers, and waits for them up to leaderPatience.
func (n *Member) presence(ctx context.Context) Presence {
	var p Presence
	var tasks sync.WaitGroup
	tasks.Go(func() { p.Following = n.whoFollows(ctx) })
	p.Raft = n.raftStates(ctx)
	tasks.Wait()
	p.Peers = n.Monitored()
	return p
}

// raftStates returns Presence.Raft.
func (n *Member) raftStates(ctx context.Context) map[ipam.NodeID]string {
	states := map[ipam.NodeID]string{}
	for _, other := range n.raftPeers(ctx) {
		states[ipam.NodeID(other.ID)] = other.State
	}
	return states
}

// status returns api.NodeReady, api.NodeLost or api.NodeUnknown for a member.
func (p Presence) status(m ipam.Node) string {
	state, inRaft := p.Raft[m.ID]
	streamed := !inRaft && p.Following.expects(m)
	switch peer := p.Peers.Of(m.ID); {
	case state == api.RaftSilent:
		return api.NodeLost
	case state != "", p.Following.heard[m.ID]:
		return api.NodeReady
	case streamed && p.Following.complete, peer.Down():
		return api.NodeLost
	case peer.State == monitor.Alive:
		return api.NodeReady
	case peer.RelayDown, peer.Unanswered >= unansweredProbes, streamed && p.Following.unanswered:
		return api.NodeUnknown
	}
	return api.NodeReady
}

// describePeer adds the monitor's measurements to d.
func (p Presence) describePeer(d *api.Node) {
	peer, ok := p.Peers[ipam.NodeID(d.ID)]
	if !ok {
		return
	}
	millis := func(d time.Duration) float64 { return float64(max(d.Microseconds(), 1)) / 1000 }
	d.Path, d.Machine = peer.Path, string(peer.State)
	if peer.RelayDown {
		d.Machine = string(monitor.Unknown)
	}
	if peer.RTT > 0 {
		d.RoundTripMs = millis(peer.RTT)
	}
	if peer.Silence >= 0 {
		d.LastAnswerMs = millis(peer.Silence)
	}
}
