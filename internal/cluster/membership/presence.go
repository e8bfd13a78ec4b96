package membership

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// unansweredProbes is the number of failed probes after which a peer that has never answered is reported as unknown
// instead of ready.
const unansweredProbes = 3

// IsSilent reports whether a peer's machine is dead, or has never answered this node's probes. The latter is all that a
// restored node can know.
func IsSilent(p monitor.Peer) bool {
	hasNeverAnswered := p.State == monitor.Unknown && !p.RelayDown && p.Unanswered >= unansweredProbes
	return p.Down() || hasNeverAnswered
}

// Presence records which members are up. It relies on the servers' connections to the agents, and falls back to the
// peer monitor when the servers have no information.
type Presence struct {
	// Raft maps each Raft member to its state, such as api.RaftSilent. An unknown state is "".
	Raft      map[ipam.NodeID]string
	Following Following
	Peers     monitor.Snapshot

	// notCaughtUp is true if no leader has answered since this node started. The listed members may then be long gone.
	notCaughtUp bool
	self        ipam.NodeID
}

// Presence asks the leader and the servers which members are up. It waits at most leaderTimeout.
func (n *Member) Presence(ctx context.Context) Presence {
	p := Presence{notCaughtUp: !n.confirmed.Load(), self: n.id.ID}
	var tasks sync.WaitGroup
	tasks.Go(func() { p.Following = n.AskFollowers(ctx) })
	p.Raft = n.raftStates(ctx)
	tasks.Wait()
	p.Peers = n.Monitored()
	return p
}

// raftStates returns the state of each Raft member.
func (n *Member) raftStates(ctx context.Context) map[ipam.NodeID]string {
	states := map[ipam.NodeID]string{}
	for _, other := range n.RaftPeers(ctx) {
		states[ipam.NodeID(other.ID)] = other.State
	}
	return states
}

// Status returns api.NodeReady, api.NodeLost or api.NodeUnknown for a member.
func (p Presence) Status(m ipam.Node) string {
	state, inRaft := p.Raft[m.ID]
	streamed := !inRaft && p.Following.shouldFollow(m)
	switch peer := p.Peers.Of(m.ID); {
	case state == api.RaftSilent:
		return api.NodeLost
	case state != "", p.Following.Heard[m.ID]:
		return api.NodeReady
	case p.Following.silent[m.ID]:
		return api.NodeLost
	case p.notCaughtUp && peer.State == monitor.Alive: // Without a leader, followers keep changing their server.
		return api.NodeReady
	case streamed && p.Following.complete, peer.Down():
		return api.NodeLost
	case peer.State == monitor.Alive, m.ID == p.self:
		return api.NodeReady
	case peer.RelayDown, peer.Unanswered >= unansweredProbes, streamed && p.Following.unanswered:
		return api.NodeUnknown
	case p.notCaughtUp:
		return api.NodeUnknown
	}
	return api.NodeReady
}

// UsableRelays returns a function that reports whether a member can relay traffic between members behind NATs. A relay
// must be reachable. Its agent must also be connected to a server, so that it can add new nodes to the tunnel.
func (n *Member) UsableRelays(ctx context.Context, hidden []ipam.Node) func(ipam.Node) bool {
	p := Presence{Raft: n.raftStates(ctx), Peers: n.Monitored()}
	following := sync.OnceValue(func() Following { return n.AskFollowers(ctx) }) // asks the other servers
	return usableRelays(p.Peers, hidden, func(m ipam.Node) bool {
		if _, inRaft := p.Raft[m.ID]; !inRaft {
			p.Following = following()
		}
		return p.Status(m) == api.NodeReady
	})
}

// usableRelays returns a function that reports whether a member is a usable relay. A relay must always be ready.
// Normally, members are also ruled out if this node's peer monitor sees them as down.
//
// The exception is a firewall that blocks UDP at this node's site. The members that this node can still probe are then
// behind the same firewall, so they are useless as relays. Healthy members at other sites appear to be down, so the
// relay is chosen from among those.
//
// UDP is assumed to be blocked if both of the following hold:
//   - None of the members behind NATs answers through the tunnel.
//   - At least one of those members is still connected to a server.
func usableRelays(peers monitor.Snapshot, hidden []ipam.Node, ready func(ipam.Node) bool) func(ipam.Node) bool {
	blocked := !slices.ContainsFunc(hidden, func(m ipam.Node) bool { return peers.Of(m.ID).State == monitor.Alive }) &&
		slices.ContainsFunc(hidden, func(m ipam.Node) bool { return peers.Of(m.ID).Down() && ready(m) })
	return func(m ipam.Node) bool { return ready(m) && peers.Of(m.ID).Down() == blocked }
}

// Followers implements peerapi.Followed.
func (n *Member) Followers(context.Context) ([]raftstore.FollowerStat, error) {
	return append(n.Store.FollowedBy(), n.Hooks.Routers()...), nil
}

// Following describes the connection status of the nodes outside Raft.
type Following struct {
	raft  map[ipam.NodeID]bool // the Raft members; empty if unknown
	Heard map[ipam.NodeID]bool // the followers that are connected to a server
	// silent holds the Raft members whose agents have not answered the query.
	silent map[ipam.NodeID]bool
	// complete is true if at least one server returned its list of followers. Replies from dead servers are not needed,
	// because their followers switch to another server.
	//
	// unanswered is true if all servers were asked and none replied.
	complete, unanswered bool
}

// Is reports whether a node is a follower.
func (f Following) Is(m ipam.Node) bool {
	return f.outsideRaft(m.ID) && m.Role == ipam.RoleNode && !m.Removed
}

// outsideRaft reports whether Raft's configuration is known and does not list the node.
func (f Following) outsideRaft(id ipam.NodeID) bool {
	return len(f.raft) > 0 && !f.raft[id]
}

// shouldFollow reports whether m is expected to stream its updates from a server. Such a member counts as up only while
// it is connected.
//
// This applies to routers and to all members outside Raft's configuration. Even a member with the server role can be
// outside Raft, for example after a recovery.
func (f Following) shouldFollow(m ipam.Node) bool {
	return !m.Removed && (m.Role == ipam.RoleRouter || f.outsideRaft(m.ID))
}

// AskFollowers finds out which followers and routers are connected. A follower here is a node outside Raft that streams
// the state from a server.
//
// AskFollowers queries every Raft member and waits at most leaderTimeout. It skips the queries if the cluster has
// a leader, who knows the Raft members' states, and neither followers nor routers.
func (n *Member) AskFollowers(ctx context.Context) Following {
	f := Following{raft: map[ipam.NodeID]bool{}, Heard: map[ipam.NodeID]bool{}, silent: map[ipam.NodeID]bool{}}
	members := n.Store.Peers()
	for _, m := range members {
		f.raft[m.ID] = true
	}
	expected := n.Store.QuickStats().Leader == ""
	n.Store.View(func(s *ipam.State) {
		for m := range s.Nodes() {
			expected = expected || f.shouldFollow(m)
		}
	})
	if !expected {
		return f
	}
	for _, s := range append(n.Store.FollowedBy(), n.Hooks.Routers()...) {
		f.Heard[s.Node] = true
	}
	if n.Follows() && n.Store.QuickStats().Following != "" {
		f.Heard[n.id.ID] = true
	}
	if _, forwarded := server.Forwarded(ctx); forwarded || n.Port == nil {
		return f
	}
	f.complete = f.raft[n.id.ID]
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	var tasks sync.WaitGroup
	var mu sync.Mutex // guards f
	for _, m := range members {
		if m.ID == n.id.ID {
			continue
		}
		tasks.Go(func() {
			list, err := n.Client(m.ID, m.Address).Followers(ctx)
			mu.Lock()
			defer mu.Unlock()
			f.complete, f.silent[m.ID] = f.complete || err == nil, !answered(err)
			for _, s := range list {
				f.Heard[s.Node] = true
			}
			if err != nil && !errors.Is(err, context.Canceled) && m.Voter {
				n.log.Debug("it is not known who follows a control node", "server", m.Node, "err", err)
			}
		})
	}
	tasks.Wait()
	f.unanswered = !f.complete
	return f
}

// aliveTimeout bounds the direct call with which Alive checks a member.
const aliveTimeout = time.Second

// alivePoll is how often Alive polls Raft's view of a member until the result is clear.
const alivePoll = 50 * time.Millisecond

// Alive reports whether a member answers a direct call, responds to Raft, or follows a server. It must be called on the
// leader.
func (n *Member) Alive(ctx context.Context, m ipam.Node) (bool, error) {
	if m.ID == n.id.ID {
		return true, nil
	}
	began := time.Now()
	calling, cancel := context.WithTimeout(ctx, aliveTimeout)
	defer cancel()
	if n.Port != nil && m.Address != "" {
		if _, err := n.Client(m.ID, m.Address).WhoAmI(calling); answered(err) {
			return true, nil
		}
	}
	for {
		switch other := n.RaftPeer(m.ID); {
		case other.ID == "":
			return n.AskFollowers(ctx).Heard[m.ID], ctx.Err()
		case other.LastContact >= 0 && other.LastContact < time.Since(began):
			return true, nil
		case other.State == api.RaftSilent:
			return false, nil
		}
		if !chans.Sleep(ctx, alivePoll) {
			return false, ctx.Err()
		}
	}
}

// answered reports whether a call reached the other node, given the call's error. A refusal or an out-of-date
// certificate counts as an answer.
func answered(err error) bool {
	switch api.CodeOf(err) {
	case api.CodeUnreachable, api.CodeUnknownOutcome, api.CodeTimeout:
		return errors.Is(err, peer.ErrRefused) || OutOfDate(err)
	}
	return true
}
