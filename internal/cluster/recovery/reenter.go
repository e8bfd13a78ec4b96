package recovery

import (
	"context"
	"errors"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/ipam"
)

// After `stellar raft remove`, a node still has a valid prefix of the cluster's log. So it returns to Raft with its
// store, and needs no restart. That does not hold if the cluster was recovered meanwhile; see rejoin.go.

const (
	// reenterTimeout bounds a node's return to Raft. It includes an election, and the transfer of the missed entries.
	reenterTimeout = 30 * time.Second
	reenterPoll    = 100 * time.Millisecond
)

// noteIfOutOfRaft examines a peer's answer to WhoAmI for a sign that this node was removed from Raft. Only a peer that
// has a leader counts, because another peer's configuration may be outdated.
func (w *Watcher) noteIfOutOfRaft(ctx context.Context, id ipam.NodeID, address string, s peerapi.Standing) {
	hasState := w.member.Store.QuickStats().Servers > 0
	if !hasState || !w.isUnlisted(s) {
		return
	}
	stats, err := w.member.RelayTo(ctx, id, address).RaftStats(ctx)
	if err == nil && stats.Leader != "" && stats.Following == nil {
		w.member.NoteOutOfRaft(address)
	}
}

// isUnlisted reports whether a peer of this node's incarnation knows this node's subnet, but does not list it in Raft.
func (w *Watcher) isUnlisted(s peerapi.Standing) bool {
	theirs := membership.Incarnation{Generation: s.Generation, Life: s.Life}
	return s.Membership == peerapi.Unknown && s.Subnet.IsValid() && theirs == w.lastIncarnation()
}

// ReenterRaft asks the leader to add this node to Raft again, and waits until the node has caught up. The node gets a
// vote only if the cluster lacks voters. ReenterRaft is idempotent.
func (w *Watcher) ReenterRaft(ctx context.Context) error {
	if err := w.member.CutOff(); err != nil && !errors.Is(err, membership.ErrOutOfRaft) {
		return api.Errorf(api.CodeConflict, "%s cannot return to Raft: %w", w.id.Name, err).WithHint("on " + w.id.Name + ": `stellar check`")
	}
	ctx, cancel := context.WithTimeout(ctx, reenterTimeout)
	defer cancel()
	if err := w.requestReentry(ctx); err != nil {
		return err
	}
	for !w.hasCaughtUp(ctx) {
		if !chans.Sleep(ctx, reenterPoll) {
			return api.Errorf(api.CodeTimeout, "%s is in Raft again, but has not caught up with the leader", w.id.Name).
				WithHint("on " + w.id.Name + ": `stellar check`")
		}
	}
	w.log.Info("this node has returned to Raft")
	return nil
}

// requestReentry asks the other members in turn, until the leader has added this node.
func (w *Watcher) requestReentry(ctx context.Context) error {
	if w.member.Port == nil {
		return w.member.NoAddressError()
	}
	for id, address := range w.member.Others() {
		accepted, err := w.claimSeat(ctx, w.member.Client(id, address))
		if accepted {
			return nil
		}
		if code := api.CodeOf(err); code == api.CodeConflict || code == api.CodeInvalid || code == api.CodeDenied {
			return err
		}
	}
	return api.Errorf(api.CodeNoLeader, "%s cannot return to Raft, because no leader answers", w.id.Name).
		WithHint("on another node: `stellar check`")
}

// claimSeat asks the leader, through the member c, to add this node to Raft. It asks only if that member has this node's
// incarnation. The claim may then say that the store is empty, because the log cannot contradict the leader's.
func (w *Watcher) claimSeat(ctx context.Context, c *peerapi.Client) (accepted bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	s, err := c.WhoAmI(ctx)
	if err != nil || (membership.Incarnation{Generation: s.Generation, Life: s.Life}) != w.lastIncarnation() {
		return false, err
	}
	answer, err := w.claimFrom(ctx, c, true)
	return answer.Accepted, err
}

func (w *Watcher) hasCaughtUp(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	led, _ := w.member.NoteLeaderContact()
	return led && !w.member.OutOfRaft() && w.member.Store.LinearizableRead(ctx) == nil
}
