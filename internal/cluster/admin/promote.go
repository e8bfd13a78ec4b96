package admin

import (
	"context"
	"errors"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// PromotePeer implements server.RaftAdmin.
func (a Backend) PromotePeer(ctx context.Context, c api.RaftChange) (api.RaftPeer, error) {
	n, err := a.Ready()
	if err != nil {
		return api.RaftPeer{}, err
	}
	_, forwarded := server.Forwarded(ctx)
	switch id := ipam.NodeID(c.Node); {
	case id == n.Identity().ID && n.Follows() && forwarded:
		// The server that forwarded the request may run an earlier release, which does not check for a NAT.
		if n.Hidden() {
			return api.RaftPeer{}, api.Errorf(api.CodeConflict, "%s cannot be a server, because it is behind a NAT", n.Identity().Name).WithHint(dialHint)
		}
		return api.RaftPeer{Node: n.Identity().Name, ID: c.Node}, n.EnterRaft(ctx)
	case !n.Follows() && !n.InRaft(id):
		if err := n.promoteFollower(ctx, c); err != nil {
			return api.RaftPeer{}, err
		}
		return membership.DescribePeer(n.RaftPeer(id)), nil
	}
	m := n.Node(ipam.NodeID(c.Node))
	if n.Follows() && !n.InRaft(m.ID) {
		return api.RaftPeer{}, api.Errorf(api.CodeDenied, "this node follows a server and cannot promote").
			WithHint("run it on a server: stellar raft promote " + m.Name)
	}
	if err := n.refuseHidden(m); err != nil && !n.Votes(m.ID) {
		return api.RaftPeer{}, err
	}
	// A member with the role "node" could never act as leader, because its certificate does not permit Raft calls.
	if m.Role == ipam.RoleNode {
		return api.RaftPeer{}, api.Errorf(api.CodeDenied, "%s has the role node and never votes", m.Name).
			WithHint("on " + m.Name + ": `stellar cluster leave`, then join again with a token from `stellar cluster token create --role server`")
	}
	peer, err := a.changePeer(ctx, raftstore.Change{Op: raftstore.ChangePromote, Node: ipam.NodeID(c.Node), Force: c.Force})
	if errors.Is(err, raftstore.ErrQuorum) && len(n.Voters()) == 1 {
		err = api.Errorf(api.CodeConflict, "%w", err).WithHint(secondVoterHint)
	}
	return peer, err
}

const (
	// promoteTimeout is how long a promotion waits for the follower to join Raft and catch up.
	promoteTimeout = 45 * time.Second
	promotePoll    = 250 * time.Millisecond
)

// promoteFollower turns a follower into a voting server. It changes the follower's role, tells the follower to join
// Raft, and grants the vote once the follower has caught up. The call is idempotent.
//
// If the cluster has a single voter, the leader adds new voters only in pairs. In that case, the call for the second
// follower waits until the leader has promoted both.
func (n *Parts) promoteFollower(ctx context.Context, c api.RaftChange) error {
	m := n.Node(ipam.NodeID(c.Node))
	if m.ID == "" || m.Removed {
		return membership.Outcome(raftstore.ErrNotMember)
	}
	if m.Role == ipam.RoleRouter {
		return api.Errorf(api.CodeDenied, "%s is an infrastructure router and cannot be a Raft member", m.Name).WithHint("`stellar node ls` shows the nodes")
	}
	if err := n.sendIntoRaft(ctx, m, c); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, promoteTimeout)
	defer cancel()
	for {
		err := n.ChangeRaft(ctx, raftstore.Change{Op: raftstore.ChangePromote, Node: m.ID, Force: c.Force})
		switch {
		case errors.Is(err, raftstore.ErrNotMember), errors.Is(err, raftstore.ErrNotReady):
		case errors.Is(err, raftstore.ErrQuorum) && n.pairAwaitsPromotion():
		case errors.Is(err, raftstore.ErrQuorum):
			return api.Errorf(api.CodeConflict, "%s is a server now, but has no vote yet: %w", m.Name, err).
				WithHint("with a single voter, promote a second node too and both get a vote: stellar raft promote NAME; to have two voters: " + api.HintRepeat("--force"))
		default:
			return membership.Outcome(err)
		}
		if !chans.Sleep(ctx, promotePoll) {
			return membership.Outcome(err)
		}
	}
}

// sendIntoRaft gives a follower the server role and tells it to join Raft. If that fails, sendIntoRaft restores the
// follower's previous role.
func (n *Parts) sendIntoRaft(ctx context.Context, m ipam.Node, c api.RaftChange) error {
	if err := n.refuseHidden(m); err != nil {
		return err
	}
	to, err := n.Relay(ctx, m.ID, m.Address)
	if err != nil {
		return err
	}
	// The follower is about to become a server, so it must accept incoming connections. The call to n.Relay does not
	// prove that, because it may have used a connection that the follower opened. Dial the follower directly.
	dialling, cancel := context.WithTimeout(ctx, membership.RelayTimeout)
	defer cancel()
	if err := n.Port.ReachesAny(dialling, m.ID); err != nil {
		return api.Errorf(api.CodeConflict, "%s cannot be a server, because it cannot be dialled: %w", m.Name, err).WithHint(dialHint)
	}
	if err := n.SetRole(ctx, m.ID, ipam.RoleServer); err != nil {
		return err
	}
	if _, err = to.PromotePeer(ctx, c); err != nil && m.Role != ipam.RoleServer {
		undoing, cancel := context.WithTimeout(context.WithoutCancel(ctx), membership.RelayTimeout)
		defer cancel()
		err = errors.Join(err, n.SetRole(undoing, m.ID, m.Role))
	}
	return err
}

var (
	dialHint        = "choose another node, or forward the node-to-node port (TCP and UDP) to this one; then, " + hint.SetConfig("advertise", "ADDRESS").On("that node").Quoted()
	secondVoterHint = "a server needs no vote to take over, and a third server makes all three voters; to have two voters anyway: " + api.HintRepeat("--force")
)

// refuseHidden returns an error if m is behind a NAT and therefore cannot be a voter.
func (n *Parts) refuseHidden(m ipam.Node) error {
	if n.BehindNAT(m.ID) {
		return api.Errorf(api.CodeConflict, "%s cannot be a server, because it is behind a NAT and the other servers cannot dial it", m.Name).WithHint(dialHint)
	}
	return nil
}

// pairAwaitsPromotion reports whether at least two servers are waiting for a vote in a single-voter cluster. The leader
// promotes two such servers together once they have been healthy for a while.
func (n *Parts) pairAwaitsPromotion() bool {
	voters, waiting := 0, 0
	for _, o := range n.Store.Peers() {
		switch m := n.Node(o.ID); {
		case o.Voter:
			voters++
		case m.Role == ipam.RoleServer && !m.Removed:
			waiting++
		}
	}
	return voters == 1 && waiting >= 2
}
