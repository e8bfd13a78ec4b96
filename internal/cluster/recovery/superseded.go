package recovery

import (
	"context"
	"errors"
	"time"

	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
)

// A restored server has the same node ID as the original server, which may still be running or be switched on again.
// Only the generation distinguishes them. The restored server dials its former addresses, so that the original sees its
// own ID with a higher generation and fences itself. Until then, members refuse the original's Raft connections with
// errStaleLeader.

var errStaleLeader = errors.New("the leader has a later generation than this caller with its id")

// A restored server dials its former addresses every fenceInterval, and slows down to fenceSlowInterval once it has run
// for fenceEagerly. It stops when the restore is older than fenceFor, because the addresses may have been reassigned by
// then.
const (
	fenceInterval, fenceSlowInterval = 3 * time.Second, time.Minute
	fenceEagerly, fenceFor           = 10 * time.Minute, 30 * 24 * time.Hour
)

// fenceOriginal dials the former addresses of a restored server.
func (w *Watcher) fenceOriginal(ctx context.Context) error {
	record, _ := w.restored.get()
	if w.member.Port == nil || len(record.Former) == 0 {
		return nil
	}
	start := time.Now()
	for interval := restorePollInterval; time.Since(record.Time) < fenceFor && chans.Sleep(ctx, interval); {
		for _, address := range record.Former {
			dialling, cancel := context.WithTimeout(ctx, askTimeout)
			_ = w.member.Port.Reaches(dialling, w.id.ID, address) // The handshake alone tells the original the new generation.
			cancel()
		}
		if interval = fenceInterval; time.Since(start) > fenceEagerly {
			interval = fenceSlowInterval
		}
	}
	return nil
}

// Admit refuses connections that involve a superseded server, and records the incarnation of accepted peers.
func (w *Watcher) Admit(other peer.Peer) error {
	err := w.admitGeneration(other)
	if err == nil && !w.member.Node(other.Node).Removed {
		w.noteRival(membership.IncarnationOf(other.Generation))
	}
	return err
}

// admitGeneration isolates a superseded server, that is, a server whose backup was restored on another machine.
//
// If this node is the superseded server, all connections are refused. Otherwise, Raft connections from the superseded
// server are refused, because it would overwrite this node's log. Such a server acts as the leader but has an older
// incarnation than this node, which is never true of a real leader.
func (w *Watcher) admitGeneration(other peer.Peer) error {
	if other.Node == w.id.ID && other.Inbound && other.Protocol == peer.API {
		if own := w.member.Incarnation(); own.Generation > 0 && membership.IncarnationOf(other.Generation).Generation > own.Generation {
			w.superseded.Store(true)
		}
	}
	if w.superseded.Load() || errors.Is(w.member.Fenced(), membership.ErrSuperseded) {
		// Do not wrap the error, or the peer would conclude that it was removed itself.
		return errors.New(membership.ErrSuperseded.Error())
	}
	if !other.Inbound || other.Protocol != peer.Raft {
		return nil
	}
	if own := w.member.Incarnation(); own.Life == 0 || membership.IncarnationOf(other.Generation).Compare(own) >= 0 {
		return nil
	}
	if s := w.member.Store.QuickStats(); s.Leader == other.Node || s.Voters == 1 && w.member.Votes(other.Node) {
		return errStaleLeader
	}
	return nil
}

// supersededBy reports whether a peer's answer shows that this server's backup was restored on another machine. Only
// such a restore explains an answer for which all of the following hold:
//   - This node is the only voter.
//   - The peer still considers this node a member.
//   - The peer has a higher generation.
func (w *Watcher) supersededBy(s peerapi.Standing) bool {
	stats := w.member.Store.QuickStats()
	own := w.lastIncarnation()
	leadsAlone := stats.State == "leader" && stats.Voters == 1
	peerIsNewer := own.Generation > 0 && s.Generation > own.Generation
	return s.Membership == peerapi.Member && leadsAlone && peerIsNewer
}
