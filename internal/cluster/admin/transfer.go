package admin

import (
	"context"
	"errors"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// TransferLeader implements server.RaftAdmin. It returns the leader that has confirmed a read after the transfer,
// because this node may learn of the new leader later than the old leader does.
func (a Backend) TransferLeader(ctx context.Context, id string) (string, error) {
	n, err := a.Ready()
	if err != nil {
		return "", err
	}
	if err := n.refuseWorker(); err != nil {
		return "", err
	}
	before, err := n.currentQuorum(ctx)
	if err != nil {
		return "", err
	}
	if err := refuseBriefLeader(before, id); err != nil {
		return "", err
	}
	defer n.ObserveRaft()
	var name string
	for range transferAttempts {
		leader, err := n.transferOnce(ctx, id)
		if err != nil {
			return "", err
		}
		name = n.NameOf(ipam.NodeID(leader))
		anyOtherLeads := id == "" && leader != before.Leader().ID
		if leader == id || anyOtherLeads {
			return name, nil
		}
	}
	return "", api.Errorf(api.CodeConflict, "the transfer has failed: %s is the leader", name).WithHint("`stellar raft peers` shows each control node's progress")
}

// transferAttempts limits the elections that one transfer may cause. The wrong node can win if the successor is slow.
const transferAttempts = 3

// transferOnce asks the leader to step down in favour of id, and returns the ID of the election's winner.
func (n *Parts) transferOnce(ctx context.Context, id string) (leader string, err error) {
	err = n.ChangeRaft(ctx, raftstore.Change{Op: raftstore.ChangeTransfer, Node: ipam.NodeID(id)})
	electionContinues := errors.Is(err, raftstore.ErrNoLeader) || errors.Is(err, raftstore.ErrUnknownOutcome)
	if err != nil && !electionContinues {
		return "", membership.Outcome(err)
	}
	q, err := n.currentQuorum(ctx)
	return q.Leader().ID, err
}

// refuseBriefLeader refuses a transfer to a draining voter, which would pass the leadership on at once. The empty id
// stands for any other voter.
func refuseBriefLeader(q membership.Quorum, id string) error {
	available := func(m membership.RaftMember) bool { return m.Voter && m.Available() }
	targets := q.Select(func(m membership.RaftMember) bool {
		isRequested := id == "" || m.ID == id
		return isRequested && available(m) && m.State != api.RaftLeader
	})
	for _, m := range targets {
		if m.Eligible {
			return nil
		}
	}
	lasting := q.Select(func(m membership.RaftMember) bool { return available(m) && m.Eligible })
	if len(targets) == 0 || len(lasting) == 0 {
		return nil
	}
	name := targets[0].Node
	if targets[0].Demoted {
		return api.Errorf(api.CodeConflict, "%s is demoted, and would pass the leadership on at once", name).WithHint("stellar raft promote " + name)
	}
	return api.Errorf(api.CodeConflict, "%s is draining, and would pass the leadership on at once", name).WithHint("stellar node drain " + name + " --off")
}
