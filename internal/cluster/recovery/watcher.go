package recovery

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
)

const (
	// askInterval is how often a node without a leader asks the other nodes whether it is still a member.
	askInterval = 2 * time.Second
	// askTimeout bounds one round of queries to other nodes.
	askTimeout = 2 * time.Second
)

// Watcher checks that the other nodes still accept this node as a member. If they do not, it stops this node from
// allocating addresses, which is called fencing. If the cluster was rebuilt without this node, Watcher makes the node
// rejoin.
//
// If this node was itself restored from a backup, Watcher also contacts the members and completes the restore.
type Watcher struct {
	*Reclaimer
	local      *Local
	finder     *finder
	restored   *restoreState
	renewals   chan renewal  // holds a request for a new ID
	superseded atomic.Bool   // another machine runs as this server, in a later generation
	replaced   chan struct{} // signalled when the whole state was replaced

	firstRefusal atomic.Pointer[time.Time] // when a survivor first refused this node as a successor
}

// NewWatcher returns a Watcher for m, which must represent the same node as l. It may be called before m is open.
func (l *Local) NewWatcher(m *membership.Member) *Watcher {
	rc := &Reclaimer{member: m, id: m.Identity(), log: m.Logger(), holdings: &l.holdings}
	return &Watcher{
		Reclaimer: rc, local: l, finder: &finder{Reclaimer: rc},
		restored: &l.restored, renewals: make(chan renewal, 1), replaced: make(chan struct{}, 1),
	}
}

// Serve adds background tasks to g. They complete any pending rejoin or restore. Unlike Watch, Serve must be called
// while the node is still starting.
func (w *Watcher) Serve(ctx context.Context, g *errgroup.Group) {
	g.Go(func() error { return w.awaitRejoin(ctx) })
	g.Go(func() error { return w.finishRestore(ctx) })
	g.Go(func() error { return w.fenceOriginal(ctx) })
	g.Go(func() error { return w.renewID(ctx) })
	g.Go(func() error { return w.finder.run(ctx) })
}

// Applied must be called after each log entry. An empty list of deltas means that the whole state was replaced.
func (w *Watcher) Applied(deltas []ipam.Delta) {
	if len(deltas) == 0 {
		chans.Notify(w.replaced)
	}
}

// Report adds this package's progress checks to `stellar status`. After a restore or recovery, they show which nodes
// have yet to report their subnets.
func (w *Watcher) Report(ctx context.Context, add membership.AddCheck) {
	if w.member.Removed() == nil {
		w.checkReclaim(ctx, add)
	}
	w.checkRestore(add)
}

// Verify asks all other nodes whether this one is still a member.
func (w *Watcher) Verify(ctx context.Context) { w.ask(ctx, w.member.Others()) }

// Watch periodically checks that this node is still a member, until ctx ends. It asks other nodes to confirm the
// membership in two situations:
//   - This node has no leader. It may have been removed while it was offline, so it asks all nodes.
//   - This node is the leader, but some nodes are out of contact. An operator may have recovered the cluster on those
//     nodes while this node and its voters were offline, so it asks those nodes.
func (w *Watcher) Watch(ctx context.Context) error {
	select {
	case <-w.replaced: // The first round covers a pending signal.
	default:
	}
	for {
		tick := chans.TickWithin(askInterval)
		w.review(ctx)
		select {
		case <-ctx.Done():
			return nil
		case <-tick:
		case <-w.replaced: // Send the claim immediately after a restore.
		}
	}
}

// review is one round of Watch.
func (w *Watcher) review(ctx context.Context) {
	if errors.Is(w.member.Fenced(), membership.ErrRemoved) {
		return
	}
	if w.superseded.Load() {
		w.member.SetFence(membership.ErrSuperseded, membership.Incarnation{})
		return
	}
	w.member.Unfence()
	w.report(ctx)
	led, leads := w.member.NoteLeaderContact()
	if led && !leads {
		w.member.SetFence(nil, membership.Incarnation{})
		return
	}
	others := w.member.Others()
	maps.Copy(others, w.finder.successors())
	if leads {
		for _, other := range w.member.Store.Peers() {
			if other.State != api.RaftSilent {
				delete(others, other.ID)
			}
		}
		for id := range w.member.AskFollowers(ctx).Heard {
			delete(others, id)
		}
	}
	// A rejection by any peer fences this node. The absence of rejections does not lift an existing fence, because the
	// peers that would reject this node may just be offline.
	w.ask(ctx, others)
}

// ask concurrently asks other nodes whether this node is still a member, and fences this node if any of them says no.
// Nodes that do not answer are ignored.
func (w *Watcher) ask(ctx context.Context, others map[ipam.NodeID]string) {
	if w.member.Port == nil || len(others) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	own := w.lastIncarnation()
	var tasks sync.WaitGroup
	for id, address := range others {
		tasks.Go(func() {
			c := w.member.Client(id, address)
			s, err := c.WhoAmI(ctx)
			if err == nil && w.supersededBy(s) {
				w.superseded.Store(true)
				return
			}
			// Send this node's address even if the peer answered Unknown. A peer's state may be empty until a leader is
			// elected, and the peer may need this address for that election.
			if err == nil && s.Membership != peerapi.Removed {
				w.announce(ctx, c)
			}
			if err == nil {
				w.noteIfOutOfRaft(ctx, id, address, s)
				w.finder.noteVotersOf(ctx, id, address, s)
			}
			w.giveUpIfRefused(err)
			if s.Membership == peerapi.Member && w.member.Diverged() {
				// A restore keeps this node in Raft, but cannot continue its log. So any later generation leaves it behind.
				s.Membership = peerapi.Unknown
			}
			since, verdict := evaluateAnswer(s, err, own)
			if errors.Is(verdict, membership.ErrLeftBehind) && w.noteRival(since) {
				return
			}
			if errors.Is(verdict, membership.ErrRemoved) && w.requestRenewal(renewal{}) {
				return
			}
			if verdict != nil {
				w.member.SetFence(verdict, since)
				if err == nil && errors.Is(verdict, membership.ErrLeftBehind) {
					w.rejoin(ctx, c, since)
				}
			}
		})
	}
	tasks.Wait()
}

// evaluateAnswer interprets the result of a WhoAmI call to a peer. The returned verdict is one of:
//   - ErrRemoved, if this node was removed from the cluster.
//   - ErrLeftBehind, if the cluster was recovered without this node. The since result then identifies that recovery.
//   - nil, if this node is still a member or the answer is inconclusive.
func evaluateAnswer(s peerapi.Standing, err error, own membership.Incarnation) (since membership.Incarnation, verdict error) {
	theirs := membership.Incarnation{Generation: s.Generation, Life: s.Life}
	refused, _ := errors.AsType[*peer.RefusedError](err)
	switch {
	case errors.Is(err, ipam.ErrNodeRemoved):
		return membership.Incarnation{}, membership.ErrRemoved
	case errors.Is(err, peer.ErrGeneration) && refused != nil:
		return membership.IncarnationOf(refused.Generation), membership.ErrLeftBehind
	case err != nil:
		return membership.Incarnation{}, nil
	case s.Membership == peerapi.Removed:
		return membership.Incarnation{}, membership.ErrRemoved
	case s.Membership == peerapi.Unknown && theirs.Compare(own) > 0 && own != membership.Incarnation{}:
		return theirs, membership.ErrLeftBehind
	}
	return membership.Incarnation{}, nil
}

// announce sends this node's address to another node. The leader replicates the address, and other nodes use it to dial
// this node during an election. The address is sent even if it seems unchanged, because peers may have learned a
// temporary address in the meantime.
func (w *Watcher) announce(ctx context.Context, to *peerapi.Client) {
	m := w.member.Registration()
	if m.Address == "" {
		return
	}
	if err := to.Announce(ctx, peerapi.Announcement{Address: m.Address, Version: string(m.Version)}); err != nil {
		w.log.Debug("the address was not written down", "err", err)
		return
	}
	if w.member.Moved() {
		w.log.Info("announced the new address", "address", m.Address)
	}
}

// lastIncarnation is the latest incarnation that this node was part of.
func (rc *Reclaimer) lastIncarnation() membership.Incarnation {
	h, _ := rc.member.Remembered()
	own, stored := rc.member.Incarnation(), membership.Incarnation{Generation: h.Generation, Life: h.Life}
	if own.Compare(stored) < 0 {
		return stored
	}
	return own
}
