package membership

import (
	"context"
	"errors"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/plural"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// InRaft reports whether a node belongs to Raft's configuration.
func (n *Member) InRaft(id ipam.NodeID) bool {
	listed, _ := n.Store.Member(id)
	return listed
}

// Votes reports whether a node is a voter.
func (n *Member) Votes(id ipam.NodeID) bool {
	_, votes := n.Store.Member(id)
	return votes
}

// Follows reports whether this node follows a server instead of being a Raft member.
func (n *Member) Follows() bool { return n.Store.Follows() }

// RaftPeer returns a member of Raft, or the zero value.
func (n *Member) RaftPeer(id ipam.NodeID) raftstore.Peer {
	for _, other := range n.Store.Peers() {
		if other.ID == id {
			return other
		}
	}
	return raftstore.Peer{}
}

// leaderTimeout bounds a status query to the leader or another server.
const leaderTimeout = time.Second

// RaftPeers returns the members of Raft as the leader sees them, or as this node does if the leader
// does not answer.
func (n *Member) RaftPeers(ctx context.Context) []api.RaftPeer {
	own := n.localPeers()
	all, ok := AskLeader(ctx, n, (*client.Client).RaftPeers)
	if !ok || len(all) == 0 {
		return own
	}
	for i := range all {
		for _, o := range own {
			// This node knows its own progress better than the leader does, but only the leader finds it stalled.
			if all[i].ID == o.ID && o.CommitIndex > 0 && all[i].State != api.RaftStalled {
				all[i].State, all[i].CommitIndex = o.State, o.CommitIndex
			}
		}
	}
	return all
}

// DescribePeer converts a member of Raft for the API.
func DescribePeer(o raftstore.Peer) api.RaftPeer {
	return api.RaftPeer{
		Node: o.Node, ID: string(o.ID), Address: o.Address, State: o.State, Voter: o.Voter,
		CommitIndex: o.CommitIndex, TrailsLeaderBy: o.TrailsLeaderBy, LastContact: o.LastContact,
	}
}

// handOverTimeout bounds a leadership transfer, because the leader may be unreachable.
const handOverTimeout = 5 * time.Second

// ChangeRaft changes Raft's configuration or transfers leadership. It retries if the leader changes meanwhile.
//
// A leadership transfer that names no successor is tried only once, because a retry could make the new leader step down
// too.
func (n *Member) ChangeRaft(ctx context.Context, c raftstore.Change) error {
	if c.Op == raftstore.ChangeTransfer && c.Node == "" {
		ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
		defer cancel()
		return n.Store.Change(ctx, c)
	}
	return raftstore.Retry(ctx, func(ctx context.Context) error { return n.Store.Change(ctx, c) })
}

// SetRole changes a member's role in the replicated state.
func (n *Member) SetRole(ctx context.Context, id ipam.NodeID, role ipam.Role) error {
	m := n.Node(id)
	return n.Ensure(ctx, ipam.RegisterNode{
		Node: id, Name: m.Name, MachineID: m.MachineID, Address: m.Address, Version: m.Version, Mode: m.Mode, Role: role,
	})
}

// HandOver transfers leadership to another voter if the given node is the leader. Call it before removing that node.
func (n *Member) HandOver(ctx context.Context, id ipam.NodeID, force bool) error {
	if s := n.Store.Stats(); s.Leader != id || s.Voters < 2 {
		return nil
	}
	if err := n.ChangeRaft(ctx, raftstore.Change{Op: raftstore.ChangeTransfer}); err != nil && !force {
		return Outcome(err)
	}
	return nil
}

// CheckQuorumWithout checks that the cluster can work without the given node. It fails if the node is the last voter.
// Unless force is set, it also fails if the remaining available voters would not form a quorum.
func (n *Member) CheckQuorumWithout(ctx context.Context, id ipam.NodeID, force bool) error {
	voters, available := 0, 0
	for _, other := range n.RaftPeers(ctx) {
		if !other.Voter || other.ID == string(id) {
			continue
		}
		voters++
		if !slices.Contains([]string{api.RaftSilent, api.RaftStalled, api.RaftDiverged}, other.State) {
			available++
		}
	}
	if n.Votes(id) && voters == 0 {
		return n.errLastVoter(id)
	}
	if !force && available < voters/2+1 {
		return api.Errorf(api.CodeConflict, "removal would lose quorum: %s left, %d available, %d required", plural.Count(voters, "voter"), available, voters/2+1).
			WithHint("`stellar raft peers` shows which voters are silent, stalled or diverged, and `stellar check` on each prints the fix; remove dead voters first")
	}
	return nil
}

// DropRemoved takes removed nodes out of Raft, so that they do not count for a quorum.
func (n *Member) DropRemoved(ctx context.Context) {
	for _, other := range n.Store.Peers() {
		if _, status := n.Record(other.ID); status != peerapi.Removed {
			continue
		}
		if err := n.Store.Remove(ctx, other.ID, true); err != nil && !errors.Is(err, raftstore.ErrNotMember) {
			n.log.Warn("removed node is still a Raft member", "node", other.Node, "err", err)
		}
	}
}

// NotLeading is the error for a request that only the leader serves; leader is "" if there is none.
func (n *Member) NotLeading(leader ipam.NodeID) error {
	if leader == "" {
		return api.Errorf(api.CodeNoLeader, "no leader answers").WithHint(n.noLeaderHint())
	}
	name := n.NameOf(leader)
	return api.Errorf(api.CodeNoLeader, "this node is not the leader, %s is", name).
		WithHint("run it on " + name + ", or make this node the leader: `stellar raft transfer-leader " + n.id.Name + "`")
}
