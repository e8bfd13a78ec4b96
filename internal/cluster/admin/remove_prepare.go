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

// answerPoll is the pause between two calls to a member that counts as ready, but does not answer.
const answerPoll = 250 * time.Millisecond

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
	for deadline := time.Now().Add(electionWait); onlyVoter && n.Store.Stats().Leader == ""; {
		if time.Now().After(deadline) || !chans.Sleep(ctx, promotePoll) {
			return n.NotLeading("")
		}
	}
	if err := n.refuseRemoval(ctx, id, force); err != nil {
		return err
	}
	if !onlyVoter {
		return nil
	}
	for _, m := range n.Successors() {
		// Adding a second voter requires Force, but Force also skips the check that the standby is up to date. So try
		// without Force first. The leader returns ErrNotReady for a lagging standby. It returns ErrQuorum only for an
		// up-to-date standby, which is then safe to promote with Force.
		promote := raftstore.Change{Op: raftstore.ChangePromote, Node: m.ID}
		err := n.ChangeRaft(ctx, promote)
		if errors.Is(err, raftstore.ErrQuorum) {
			promote.Force = true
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

// refuseRemoval refuses a removal that would lose the quorum, or cut off containers. The only voter may be removed if a
// standby server can take its place.
func (n *Parts) refuseRemoval(ctx context.Context, id ipam.NodeID, force bool) error {
	onlyVoter := n.Votes(id) && len(n.Voters()) == 1
	if !onlyVoter || len(n.Successors()) == 0 {
		if err := n.CheckQuorumWithout(ctx, id, force); err != nil {
			return err
		}
	}
	if force {
		return nil
	}
	return n.refuseInUse(ctx, id)
}

// refuseRunningSuccessor refuses to declare a member dead if it has a removed node's name, and its agent answers. The
// operator then means the removed node, as after a machine was reinstalled. refuseRunningSuccessor blocks until the
// member answers, or no longer counts as ready.
func (n *Parts) refuseRunningSuccessor(ctx context.Context, m ipam.Node) error {
	if m.Removed || !n.hasRemovedNamesake(m) {
		return nil
	}
	for !n.answers(ctx, m) {
		if n.Presence(ctx).Status(m) != api.NodeReady {
			return ctx.Err()
		}
		if !chans.Sleep(ctx, answerPoll) {
			return ctx.Err()
		}
	}
	return api.Errorf(api.CodeConflict, "node %s is running, and the earlier node of that name is already removed", m.Name).
		WithHint("`stellar ipam ls` shows whether a subnet is still in quarantine; to remove the running node, leave out --dead")
}

func (n *Parts) hasRemovedNamesake(m ipam.Node) (found bool) {
	n.Store.View(func(s *ipam.State) {
		for other := range s.Nodes() {
			found = found || other.Removed && other.Name == m.Name
		}
	})
	return found
}

// answers reports whether a member's agent answers a call.
func (n *Parts) answers(ctx context.Context, m ipam.Node) bool {
	if m.ID == n.Identity().ID {
		return true
	}
	if n.Port == nil || m.Address == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, membership.RelayTimeout)
	defer cancel()
	_, err := n.Client(m.ID, m.Address).WhoAmI(ctx)
	return err == nil
}

// refuseInUse refuses the removal of a node whose containers have addresses.
func (n *Parts) refuseInUse(ctx context.Context, id ipam.NodeID) error {
	leases := n.containerLeases(id)
	if len(leases) == 0 {
		return nil
	}
	m := n.Node(id)
	refusal := api.Errorf(api.CodeConflict, "%w", ipam.ErrorFromCode(ipam.ErrorCode(ipam.ErrNodeInUse),
		"containers on "+m.Name+", running or stopped, still have "+plural.Count(len(leases), "address")))
	if id != n.Identity().ID && slices.Contains([]string{api.NodeLost, api.NodeUnknown}, n.Presence(ctx).Status(m)) {
		return refusal.WithHint("if the machine is gone for good: " + api.HintRepeat("--force --dead") +
			"; if it was reinstalled, on it: `stellar cluster join " + n.Advertised().String() + " --token-file FILE --replace " + m.Name + "`")
	}
	return refusal.WithHint(n.releaseHint(ctx, m, leases))
}

// containerLeases returns the leases that the containers of a member hold.
func (n *Parts) containerLeases(id ipam.NodeID) (leases []ipam.Lease) {
	n.Store.View(func(s *ipam.State) {
		for sub := range s.SubnetsOf(id) {
			if sub.State != ipam.Held {
				continue
			}
			for l := range s.Leases(sub.SubnetKey) {
				if l.State != ipam.Cooling && l.Owner.Kind != ipam.OwnerClient {
					leases = append(leases, l)
				}
			}
		}
	})
	return leases
}

// releaseHint tells the operator how to release the leases of a running member. Docker's containers need not be deleted
// for that.
func (n *Parts) releaseHint(ctx context.Context, m ipam.Node, leases []ipam.Lease) string {
	advice, others := "", len(leases)
	if n.DockerAdvice != nil {
		advice, others = n.DockerAdvice(ctx, m, leases)
	}
	quarantine := "; to remove the node anyway and put its subnet in quarantine: " + api.HintRepeat("--force")
	switch {
	case n.Alone() && others > 0:
		return membership.ResetHint()
	case n.Alone():
		return advice
	case advice == "":
		return "delete the containers that `stellar ps --all-nodes` lists on " + m.Name + quarantine
	case others > 0:
		advice += "; of the containers that `stellar ps` lists, delete only those that are not Docker's"
	}
	return "on " + m.Name + ", " + advice + quarantine
}
