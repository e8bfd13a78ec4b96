package raftstore

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

// After a start, hashicorp/raft restores only its last snapshot. It applies the rest of the log when a leader names the
// commit index. A member that starts without a leader therefore knows only what that snapshot has, so each member takes
// one soon after a change of the cluster's topology. Unlike the log, a snapshot holds only committed entries.

const (
	// snapshotCheckInterval is the least time between two snapshots for changes of the topology.
	snapshotCheckInterval = time.Second
	// snapshotPauseFactor times the duration of a snapshot must pass before the next one, but at most maxSnapshotPause.
	// That limits the share of the disk's time that these snapshots take.
	snapshotPauseFactor = 20
	maxSnapshotPause    = 30 * time.Second
	// finalSnapshotTimeout bounds how long the last snapshot delays a shutdown.
	finalSnapshotTimeout = time.Second
)

// changesTopology reports whether an entry has changed nodes, subnets, networks, settings, tokens or reservations. A
// node that starts without a leader needs them for its routes, and must not bring back a node or a grant that was
// removed. A restarted node also notices a leader's rollback only by the entries that its snapshot covers.
func changesTopology(deltas []ipam.Delta) bool {
	return slices.ContainsFunc(deltas, func(d ipam.Delta) bool {
		switch d.(type) {
		case ipam.ClusterPut, ipam.NodePut, ipam.SubnetPut, ipam.NetworkPut, ipam.NetworkRemoved, ipam.TokenPut,
			ipam.ReservationPut, ipam.ReservationRemoved:
			return true
		}
		return false
	})
}

// keepTopologySaved takes a snapshot soon after each change of the topology, until ctx ends. It then saves a change that
// is still pending.
func (s *Store) keepTopologySaved(ctx context.Context, r *raft.Raft) {
	var notBefore time.Time
	for failures := 0; chans.Wait(ctx, chans.NextTick(snapshotCheckInterval)); {
		start := time.Now()
		if !s.fsm.topologyUnsaved.Load() || start.Before(notBefore) {
			continue
		}
		if s.saveTopology(ctx, r) {
			failures = 0
			notBefore = start.Add(min(snapshotPauseFactor*time.Since(start), maxSnapshotPause))
		} else {
			notBefore = start.Add(backoff.Delay(failures, snapshotCheckInterval/2, maxSnapshotPause))
			failures++
		}
	}
	final, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalSnapshotTimeout)
	defer cancel()
	s.saveTopology(final, r)
}

// saveTopology takes a snapshot if a change of the topology is pending. It returns false if that fails, as it does during
// a change of Raft's members or on a full disk. The library logs the cause.
func (s *Store) saveTopology(ctx context.Context, r *raft.Raft) (saved bool) {
	// The flag is cleared first, so that a change during the snapshot sets it again.
	if s.fsm.err() != nil || !s.fsm.topologyUnsaved.Swap(false) {
		return true
	}
	if err := snapshotNow(ctx, r); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		s.fsm.topologyUnsaved.Store(true)
		return false
	}
	return true
}
