package raftstore

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/chans"
)

// The library bounds its log by the number of entries, and looks at it every few
// minutes. An entry may hold one lease or hundreds, a few bytes or half a megabyte, and
// hundreds may come in a second: so the log is bounded by its size as well.

const (
	sizeLook = time.Second // between two looks at the size
	// entryCost is what an entry takes besides its data.
	entryCost = 128
	// leastTrailing is how many entries stay at least for followers that are behind.
	leastTrailing = 128
)

// written counts what was appended to the log since the start.
type written struct{ bytes, entries atomic.Uint64 }

func (w *written) add(logs []*raft.Log) {
	n := 0
	for _, l := range logs {
		n += len(l.Data) + entryCost
	}
	w.bytes.Add(uint64(n))
	w.entries.Add(uint64(len(logs)))
}

// boundLog takes a snapshot when more has been appended since its last one than the log
// may have, and lets fewer entries stay when they are large. Other snapshots do not reset
// that count, because they leave TrailingLogs entries of any size. A failed snapshot is retried.
func (s *Store) boundLog(ctx context.Context, r *raft.Raft) {
	interval := min(sizeLook, s.cfg.SnapshotInterval)
	var bytes, entries uint64 // what had been written by its last snapshot
	for failures := 0; chans.Wait(ctx, chans.NextTick(interval)); {
		w := &s.files.bolt.written
		grown, more := w.bytes.Load()-bytes, w.entries.Load()-entries
		if grown < s.cfg.LogBytes || grown < 2*s.snapshotSize() {
			continue
		}
		s.keepTrailing(r, min(s.cfg.TrailingLogs, max(leastTrailing, s.cfg.LogBytes/(grown/more))))
		err := snapshotNow(ctx, r)
		// The library's next snapshots are for small entries again.
		s.keepTrailing(r, s.cfg.TrailingLogs)
		if err != nil {
			s.cfg.Logger.Debug("the log is large, and no snapshot could be taken", "bytes", grown, "error", err)
			chans.Sleep(ctx, backoff.Delay(failures, interval/2, maxSnapshotPause))
			failures++
			continue
		}
		failures = 0
		bytes, entries = w.bytes.Load(), w.entries.Load()
	}
}

// snapshotNow takes a snapshot. It does not wait for a disk that hangs when ctx ends.
func snapshotNow(ctx context.Context, r *raft.Raft) error {
	done := make(chan error, 1)
	go func() { done <- r.Snapshot().Error() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// keepTrailing says how many entries the next snapshot leaves in the log.
func (s *Store) keepTrailing(r *raft.Raft, entries uint64) {
	if err := s.reload(r, func(rc *raft.ReloadableConfig) { rc.TrailingLogs = entries }); err != nil {
		s.cfg.Logger.Debug("the log keeps its length", "entries", entries, "error", err)
	}
}

// snapshotSize returns the size of the last snapshot, 0 if there is none: writing one
// for less of the log than that would cost more than it saves.
func (s *Store) snapshotSize() uint64 {
	list, err := s.files.snapshots.List()
	if err != nil || len(list) == 0 {
		return 0
	}
	return uint64(list[0].Size)
}
