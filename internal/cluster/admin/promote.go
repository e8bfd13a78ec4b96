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
	id := ipam.NodeID(c.Node)
	isSelf := id == n.Identity().ID
	_, forwarded := server.Forwarded(ctx)
	outsideRaft := n.Follows() || n.OutOfRaft() || n.Store.QuickStats().Leader == ""
	switch {
	case isSelf && forwarded && (outsideRaft || n.hasWorkerCertificate()):
		return api.RaftPeer{Node: n.Identity().Name, ID: c.Node}, n.enterRaft(ctx)
	case n.Follows() && !n.InRaft(id):
		return api.RaftPeer{}, api.Errorf(api.CodeDenied, "this node follows a control node and cannot promote").
			WithHint("run it on a control node: stellar raft promote " + n.Node(id).Name)
	}
	if err := n.refuseWorker(); err != nil {
		return api.RaftPeer{}, err
	}
	if isSelf && n.OutOfRaft() {
		if err := n.enterRaft(ctx); err != nil {
			return api.RaftPeer{}, err
		}
	}
	return n.promote(ctx, c)
}

// enterRaft does this node's part of its own promotion, while it is a worker node or was removed from Raft.
func (n *Parts) enterRaft(ctx context.Context) error {
	// The server that forwarded the request may not know yet that this node is behind a NAT.
	if n.Hidden() {
		return api.Errorf(api.CodeConflict, "%s cannot be a control node, because it is behind a NAT", n.Identity().Name).WithHint(dialHint)
	}
	switch isWorker := n.hasWorkerCertificate(); {
	case n.Follows(), isWorker && !n.OutOfRaft():
		return n.EnterRaft(ctx)
	case isWorker: // The operator may only want the node back, and a control node would get the CA's key.
		return api.Errorf(api.CodeDenied, "%s is a worker node that was removed from Raft", n.Identity().Name).
			WithHint("`stellar status` on " + n.Identity().Name + " prints the command that brings it back")
	}
	return n.ReenterRaft(ctx)
}

func (n *Parts) hasWorkerCertificate() bool {
	certificate, _ := n.TLS.Identity()
	return certificate.Role == ipam.RoleNode
}

// errAwaitsPair is returned when a node has become eligible, but cannot be the second voter.
var errAwaitsPair = errors.New("has no vote yet")

// promote ends a node's demotion, gives it a vote, and raises the target number of voters once that many vote.
func (n *Parts) promote(ctx context.Context, c api.RaftChange) (api.RaftPeer, error) {
	id := ipam.NodeID(c.Node)
	before, err := n.currentQuorum(ctx)
	if err != nil {
		return api.RaftPeer{}, err
	}
	if err := n.refusePromotion(before, n.Node(id)); err != nil {
		return api.RaftPeer{}, err
	}
	wasDemoted := n.Demoted(id)
	if wasDemoted {
		if err := n.Ensure(ctx, ipam.SetVoters{Node: id}); err != nil {
			return api.RaftPeer{}, err
		}
	}
	if before.Member(id).ID == "" || n.Node(id).Role == ipam.RoleNode {
		err = n.promoteFollower(ctx, c)
	} else {
		err = n.promoteMember(ctx, c, before, wasDemoted)
	}
	if err != nil {
		if wasDemoted && !errors.Is(err, errAwaitsPair) {
			n.undoDecision(ctx, err, ipam.SetVoters{Node: id, Demoted: true})
		}
		return api.RaftPeer{}, err
	}
	after := n.awaitSettled(ctx, before.WithVote(id, true))
	if target := after.ReachedTarget(); target > after.Target {
		err = n.Ensure(ctx, ipam.SetVoters{Target: target})
	}
	return describeChange(after, id), err
}

// refusePromotion refuses a node that cannot vote, or whose vote the leader would take back.
func (n *Parts) refusePromotion(q membership.Quorum, m ipam.Node) error {
	member := q.Member(m.ID)
	if member.Voter {
		return nil
	}
	if err := n.refuseHidden(m); err != nil {
		return err
	}
	if m.Draining && !q.WithVote(m.ID, true).Settled().Member(m.ID).Voter {
		return api.Errorf(api.CodeConflict, "%s is draining, so the leader would take its vote back", m.Name).WithHint("stellar node drain " + m.Name + " --off")
	}
	return nil
}

// promoteMember gives a member of Raft a vote. A single voter adds voters only in pairs, so promoteMember then waits for
// the leader to promote two.
func (n *Parts) promoteMember(ctx context.Context, c api.RaftChange, before membership.Quorum, wasDemoted bool) error {
	id := ipam.NodeID(c.Node)
	err := n.ChangeRaft(ctx, raftstore.Change{Op: raftstore.ChangePromote, Node: id, Force: c.Force})
	switch {
	case !errors.Is(err, raftstore.ErrQuorum) || before.Count().Voters > 1:
		return membership.Outcome(err)
	case n.awaitSettled(ctx, before).Member(id).Voter:
		return nil
	case wasDemoted:
		return api.Errorf(api.CodeConflict, "%s is no longer demoted, but %w: %w", n.NameOf(id), errAwaitsPair, err).WithHint(pairHint)
	}
	return api.Errorf(api.CodeConflict, "%w", err).WithHint(secondVoterHint)
}

const (
	// promoteTimeout is how long a promotion waits for the follower to join Raft and catch up.
	promoteTimeout = 45 * time.Second
	promotePoll    = 250 * time.Millisecond
)

// promoteFollower turns a worker node into a voting server. It changes the node's role, tells the node to join
// Raft as a server, and grants the vote once the node has caught up. The call is idempotent. It also brings back a server that
// was removed from Raft.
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
	wasInRaft := n.InRaft(m.ID)
	if err := n.sendIntoRaft(ctx, m, c); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, promoteTimeout)
	defer cancel()
	// A Raft member has caught up already, and would get its vote just before its restart.
	for wasInRaft && !n.isUp(ctx, m) {
		if !chans.Sleep(ctx, promotePoll) {
			return api.Errorf(api.CodeTimeout, "%s is a control node now, but has not restarted", m.Name).WithHint("on " + m.Name + ": `stellar check`")
		}
	}
	for {
		err := n.ChangeRaft(ctx, raftstore.Change{Op: raftstore.ChangePromote, Node: m.ID, Force: c.Force})
		switch {
		case errors.Is(err, raftstore.ErrNotMember), errors.Is(err, raftstore.ErrNotReady):
		case errors.Is(err, raftstore.ErrQuorum) && n.pairAwaitsPromotion():
		case errors.Is(err, raftstore.ErrQuorum):
			return api.Errorf(api.CodeConflict, "%s is a control node now, but %w: %w", m.Name, errAwaitsPair, err).WithHint(pairHint)
		default:
			return membership.Outcome(err)
		}
		if !chans.Sleep(ctx, promotePoll) {
			return membership.Outcome(err)
		}
	}
}

// isUp reports whether a member's agent answers, and is neither starting nor about to restart.
func (n *Parts) isUp(ctx context.Context, m ipam.Node) bool {
	ctx, cancel := context.WithTimeout(ctx, membership.RelayTimeout)
	defer cancel()
	to, err := n.Relay(ctx, m.ID, m.Address)
	if err == nil {
		_, err = to.RaftStats(ctx)
	}
	return err == nil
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
		return api.Errorf(api.CodeConflict, "%s cannot be a control node, because it cannot be dialled: %w", m.Name, err).WithHint(dialHint)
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
	pairHint        = "the cluster goes from one voter straight to three, so promote one more node: stellar raft promote NAME; to have two voters: " + api.HintRepeat("--force")
	secondVoterHint = "a control node needs no vote to take over, and a third control node makes all three voters; to have two voters anyway: " + api.HintRepeat("--force")
)

// refuseHidden returns an error if m is behind a NAT and therefore cannot be a voter.
func (n *Parts) refuseHidden(m ipam.Node) error {
	if n.BehindNAT(m.ID) {
		return api.Errorf(api.CodeConflict, "%s cannot be a control node, because it is behind a NAT and the other control nodes cannot dial it", m.Name).WithHint(dialHint)
	}
	return nil
}

// pairAwaitsPromotion reports whether at least two servers are waiting for a vote in a single-voter cluster. The leader
// promotes two such servers together once they have been healthy for a while.
func (n *Parts) pairAwaitsPromotion() bool {
	voters, waiting := 0, 0
	for _, o := range n.Store.Peers() {
		switch {
		case o.Voter:
			voters++
		case n.Eligible(o.ID):
			waiting++
		}
	}
	return voters == 1 && waiting >= 2
}
