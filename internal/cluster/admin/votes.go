package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// The leader promotes and demotes members by itself. So a command stores the operator's decision first, and changes the
// vote afterwards: in the other order, the leader would undo the change. The command then waits for the leader's own
// changes, so that its answer stays true.

const (
	// settleTimeout bounds the wait for the leader's automatic changes. A new leader needs raftstore's StabilizeTime.
	settleTimeout = 10 * time.Second
	settlePoll    = 50 * time.Millisecond
)

// DemotePeer implements server.RaftAdmin.
func (a Backend) DemotePeer(ctx context.Context, c api.RaftChange) (api.RaftPeer, error) {
	n, err := a.Ready()
	if err != nil {
		return api.RaftPeer{}, err
	}
	id := ipam.NodeID(c.Node)
	before, err := n.beginWithdrawal(ctx, id, c.Force)
	if err != nil {
		return api.RaftPeer{}, err
	}
	isNewDecision := n.Node(id).Role == ipam.RoleServer && !before.Member(id).Demoted
	if isNewDecision {
		decision := ipam.SetVoters{Node: id, Demoted: true, Target: before.Without(id).Target}
		if err := n.Ensure(ctx, decision); err != nil {
			return api.RaftPeer{}, err
		}
	}
	if err := n.ChangeRaft(ctx, raftstore.Change{Op: raftstore.ChangeDemote, Node: id, Force: c.Force}); err != nil {
		if isNewDecision {
			n.undoDecision(ctx, err, ipam.SetVoters{Node: id, Target: before.Target})
		}
		return api.RaftPeer{}, membership.Outcome(err)
	}
	return describeChange(n.awaitSettled(ctx, before.WithVote(id, false)), id), nil
}

// RemovePeer implements server.RaftAdmin.
func (a Backend) RemovePeer(ctx context.Context, c api.RaftChange) (api.RaftPeer, error) {
	n, err := a.Ready()
	if err != nil {
		return api.RaftPeer{}, err
	}
	id := ipam.NodeID(c.Node)
	before, err := n.beginWithdrawal(ctx, id, c.Force)
	if err != nil {
		return api.RaftPeer{}, err
	}
	if err := n.lowerTarget(ctx, before, id); err != nil {
		return api.RaftPeer{}, err
	}
	if err := n.ChangeRaft(ctx, raftstore.Change{Op: raftstore.ChangeRemove, Node: id, Force: c.Force}); err != nil {
		if before.Without(id).Target != before.Target {
			n.undoDecision(ctx, err, ipam.SetVoters{Target: before.Target})
		}
		return api.RaftPeer{}, membership.Outcome(err)
	}
	was := before.Member(id)
	return api.RaftPeer{
		Node: was.Node, ID: c.Node, Address: was.Address, State: "removed", TrailsLeaderBy: -1, LastContact: -1, Demoted: was.Demoted,
		Quorum:  n.quorumAfterRemoval(ctx, before, id),
		Warning: fmt.Sprintf("new containers on %s get no network; `stellar check` there prints the command that brings the node back", n.NameOf(id)),
	}, nil
}

// beginWithdrawal returns the present quorum, if the member may lose its vote. It refuses before any decision is stored,
// because the first decision raises the cluster's level for good.
func (n *Parts) beginWithdrawal(ctx context.Context, id ipam.NodeID, force bool) (membership.Quorum, error) {
	if id != n.Identity().ID {
		if err := n.refuseWorker(); err != nil {
			return membership.Quorum{}, err
		}
	}
	q, err := n.currentQuorum(ctx)
	if err != nil || !q.Member(id).Voter {
		return q, err
	}
	left := q.Without(id)
	voters, available := left.Count().Voters, left.AvailableVoters()
	required := voters/2 + 1
	switch {
	case voters == 0:
		err = fmt.Errorf("%w: %s is the last voter", raftstore.ErrQuorum, n.NameOf(id))
	case available < required && !force:
		err = fmt.Errorf("%w: without %s, the quorum is %d, but only %d of the voters would answer and store entries",
			raftstore.ErrQuorum, n.NameOf(id), required, available)
	}
	return q, membership.Outcome(err)
}

// refuseWorker refuses a request that the leader would deny to this node, before any other refusal can mislead.
func (n *Parts) refuseWorker() error {
	if self := n.Node(n.Identity().ID); self.Role == ipam.RoleNode {
		return api.Errorf(api.CodeDenied, "node %s may not request this change, because its role is node", self.Name).WithHint(hint.ServersOnly)
	}
	return nil
}

// currentQuorum brings this node's replica up to date, and returns the leader's view. It waits for an election. It fails
// at once while this node's log refuses writes, because the replica then cannot catch up.
func (n *Parts) currentQuorum(ctx context.Context) (q membership.Quorum, err error) {
	if diskErr := n.Store.QuickStats().DiskError; diskErr != nil {
		return q, api.Errorf(api.CodeConflict, "this node cannot store entries in its Raft log: %w", diskErr).
			WithHint("type the command on another control node, or free disk space on this one")
	}
	err = raftstore.Retry(ctx, func(ctx context.Context) error {
		if err := n.Store.LinearizableRead(ctx); err != nil {
			return err
		}
		var known bool
		q, known = n.LeaderQuorum(ctx)
		if !known {
			return raftstore.ErrNoLeader
		}
		return nil
	})
	if errors.Is(err, raftstore.ErrNoLeader) {
		return q, n.NotLeading("")
	}
	return q, membership.Outcome(err)
}

// undoDecision restores the earlier decision after a change of votes has failed, unless the change may have happened.
func (n *Parts) undoDecision(ctx context.Context, failure error, earlier ipam.SetVoters) {
	if errors.Is(failure, raftstore.ErrUnknownOutcome) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), membership.RelayTimeout)
	defer cancel()
	if err := n.Ensure(ctx, earlier); err != nil {
		n.Logger().Warn("a change of votes has failed, but its decision stays stored", "err", err)
	}
}

// lowerTarget lowers the target number of voters before a member is removed, if the removal calls for it.
func (n *Parts) lowerTarget(ctx context.Context, before membership.Quorum, id ipam.NodeID) error {
	target := before.Without(id).Target
	if target == before.Target || n.Node(id).Role != ipam.RoleServer {
		return nil
	}
	return n.Ensure(ctx, ipam.SetVoters{Target: target})
}

// awaitSettled returns the quorum once the leader has made its automatic changes. If the leader does not get that far
// in time, it returns the last view, or else the expected one: the operator's change has succeeded nevertheless.
func (n *Parts) awaitSettled(ctx context.Context, expected membership.Quorum) membership.Quorum {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for last := expected; ; {
		q, known := n.LeaderQuorum(ctx)
		if known {
			last = q
		}
		if (known && q.IsSettled()) || !chans.Sleep(ctx, settlePoll) {
			n.ObserveRaft()
			return last
		}
	}
}

// quorumAfterRemoval counts the voters after a member has left Raft. A node that has removed itself can no longer ask
// the leader, so it predicts the result.
func (n *Parts) quorumAfterRemoval(ctx context.Context, before membership.Quorum, id ipam.NodeID) *api.RaftQuorum {
	expected := before.Without(id).Settled()
	if id == n.Identity().ID {
		return new(expected.Count())
	}
	return new(n.awaitSettled(ctx, expected).Count())
}

func describeChange(q membership.Quorum, id ipam.NodeID) api.RaftPeer {
	p := q.Member(id).RaftPeer
	p.Quorum = new(q.Count())
	return p
}
