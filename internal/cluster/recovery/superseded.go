package recovery

import (
	"context"
	"errors"
	"time"

	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
)

// A restored server has the same node ID as the original server, which may still be running or be switched on again.
// Only the generation distinguishes them. The restored server dials its former addresses, so that the original sees its
// own ID with a higher generation and fences itself. Until then, members refuse the original's Raft connections with
// errStaleLeader.

var errStaleLeader = errors.New("the leader has a later generation than this caller with its id")

// A restored server keeps dialling its former addresses, so that the original machine learns that it was replaced. It
// dials every fenceInterval during the initial fenceFastPeriod, and every fenceSlowInterval after that. It gives up
// when the restore is older than fenceMaxAge, because the addresses may have been reassigned by then.
const (
	fenceInterval, fenceSlowInterval = 3 * time.Second, time.Minute
	fenceFastPeriod, fenceMaxAge     = 10 * time.Minute, 30 * 24 * time.Hour
)

// fenceOriginal stops the original machine from acting as this server after its backup was restored here. It
// periodically dials the server's former addresses. If the original is running, it sees its own ID with a higher
// generation and withdraws from the cluster.
func (w *Watcher) fenceOriginal(ctx context.Context) error {
	record, _ := w.restored.get()
	if w.member.Port == nil || len(record.Former) == 0 {
		return nil
	}
	start := time.Now()
	for interval := restorePollInterval; time.Since(record.Time) < fenceMaxAge && chans.Sleep(ctx, interval); {
		for _, address := range record.Former {
			dialling, cancel := context.WithTimeout(ctx, askTimeout)
			_ = w.member.Port.Reaches(dialling, w.id.ID, address) // The handshake alone tells the original the new generation.
			cancel()
		}
		interval = fenceInterval
		if time.Since(start) > fenceFastPeriod {
			interval = fenceSlowInterval
		}
	}
	return nil
}

// Admit implements membership.Hooks.Admit. Once a server's backup has been restored on another machine, Admit keeps the
// original machine out of the cluster. It also decides whether the successor of a removed server may take over.
//
// During a restore, Admit also notes each accepted peer's generation number, so that the restored server can choose a
// higher one.
func (w *Watcher) Admit(other peer.Peer) error {
	if err := w.refuseSuperseded(other); err != nil || w.member.Node(other.Node).Removed {
		return err
	}
	if other.Node == w.id.ID && other.Inbound && w.member.Removed() != nil {
		return ipam.ErrNodeRemoved // This node's backup is being restored, and needs a new ID.
	}
	if err := w.finder.admit(other); err != nil {
		return err
	}
	w.noteRival(membership.IncarnationOf(other.Generation))
	return w.admitAsSuccessor(other)
}

// refuseSuperseded returns an error if a connection must be refused because one end is a superseded server. A server is
// superseded once its backup has been restored on another machine.
//
// The superseded server itself refuses all connections. Other nodes refuse its Raft connections, because it would
// overwrite their logs. They recognize it because it has the leader's ID but its state predates the restore, which is
// never true of the real leader.
func (w *Watcher) refuseSuperseded(other peer.Peer) error {
	if other.Node == w.id.ID && other.Inbound && other.Protocol == peer.API {
		// The replica may still be empty, if this server has started without a leader.
		if own := w.lastIncarnation(); own.Generation > 0 && membership.IncarnationOf(other.Generation).Generation > own.Generation {
			w.superseded.Store(true)
		}
	}
	if w.superseded.Load() || errors.Is(w.member.Fenced(), membership.ErrSuperseded) {
		// Return only the message. ErrSuperseded matches ErrRemoved, and such an error from Admit would suggest that
		// the peer is the removed node.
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
