package admin

import (
	"context"
	"errors"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/plural"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// electionWait is how long prepareRemoval waits for the cluster's only voter to become the leader. That voter can be
// removed only after a standby server has been promoted, and a promotion needs a leader.
const electionWait = 3 * time.Second

// endCluster removes this node when it is the cluster's only member. It records the removal in the data directory,
// which stops the node from allocating addresses. The replicated state is left unchanged, because no other node exists
// to read it.
func (n *Parts) endCluster(ctx context.Context, force bool) error {
	if !force {
		if err := n.refuseInUse(ctx, n.Identity().ID); err != nil {
			return err
		}
	}
	n.SetFence(membership.ErrRemoved, membership.Incarnation{})
	return nil
}

// prepareRemoval checks that a node may be removed, before anything is changed. If the node is the only voter,
// prepareRemoval then promotes a standby server.
func (n *Parts) prepareRemoval(ctx context.Context, id ipam.NodeID, force bool) error {
	onlyVoter := n.Votes(id) && len(n.Voters()) == 1
	standbys := n.Standbys()
	for deadline := time.Now().Add(electionWait); onlyVoter && n.Store.Stats().Leader == ""; {
		if time.Now().After(deadline) || !chans.Sleep(ctx, promotePoll) {
			return n.NotLeading("")
		}
	}
	if !onlyVoter || len(standbys) == 0 {
		if err := n.CheckQuorumWithout(ctx, id, force); err != nil {
			return err
		}
	}
	if !force {
		if err := n.refuseInUse(ctx, id); err != nil {
			return err
		}
	}
	if !onlyVoter {
		return nil
	}
	for _, m := range standbys {
		// Adding a second voter requires Force, but Force also skips the check that the standby is up to date. So try
		// without Force first. The leader returns ErrNotReady for a lagging standby. It returns ErrQuorum only for an
		// up-to-date standby, which is then safe to promote with Force.
		promote := raftstore.Change{Op: raftstore.ChangePromote, Node: m.ID}
		err := n.ChangeRaft(ctx, promote)
		if promote.Force = true; errors.Is(err, raftstore.ErrQuorum) {
			err = n.ChangeRaft(ctx, promote)
		}
		if errors.Is(err, raftstore.ErrNoLeader) {
			return n.NotLeading("")
		}
		if !errors.Is(err, raftstore.ErrNotReady) {
			return membership.Outcome(err)
		}
	}
	return n.CheckQuorumWithout(ctx, id, force)
}

// refuseInUse refuses the removal of a node whose containers have addresses.
func (n *Parts) refuseInUse(ctx context.Context, id ipam.NodeID) error {
	used := 0
	n.Store.View(func(s *ipam.State) {
		for sub := range s.SubnetsOf(id) {
			if sub.State == ipam.Held {
				used += s.UsedByContainers(sub.SubnetKey)
			}
		}
	})
	if used == 0 {
		return nil
	}
	m := n.Node(id)
	refusal := api.Errorf(api.CodeConflict, "%w", ipam.ErrorFromCode(ipam.ErrorCode(ipam.ErrNodeInUse),
		"containers on "+m.Name+", running or stopped, still have "+plural.Count(used, "address")))
	switch {
	case n.Alone():
		return refusal.WithHint(membership.ResetHint)
	case id != n.Identity().ID && slices.Contains([]string{api.NodeLost, api.NodeUnknown}, n.Presence(ctx).Status(m)):
		return refusal.WithHint("if the machine is gone for good: " + api.HintRepeat("--force --dead") +
			"; if it was reinstalled, on it: `stellar cluster join " + n.Advertised().String() + " --token-file FILE --replace " + m.Name + "`")
	}
	return refusal.WithHint("delete the containers that `stellar ps --all-nodes` lists on " + m.Name + "; to keep its subnet in quarantine instead: " + api.HintRepeat("--force"))
}
