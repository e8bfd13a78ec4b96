package raftstore

import (
	"errors"
	"log/slog"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/internal/base/failpoint"
)

// logStore is the log as the library sees it. The problems that it answers:
//
//   - A follower that was given a snapshot has no entry at its index, and refuses
//     entries that follow on that index when it has others after it (an answer that
//     was lost, a restart). The leader then goes back and sends the snapshot again,
//     for ever (hashicorp/raft#205, #697): standIn is that entry.
//   - Below such a snapshot the follower keeps entries that may never have been
//     committed, and as a leader would pass them on: forget removes them.
//   - The library panics when it cannot read an entry that it is about to apply. The
//     damage stops the state first, and what the library gets for such an entry is
//     neither applied nor sent.
//   - The library assumes that a failed write has changed neither the log nor its own
//     state. Where that is false, logStore repeats the write until it succeeds: see
//     mustComplete and DeleteRange.
type logStore struct {
	raft.LogStore
	busy *busySince // of the disk
	log  *slog.Logger

	raft    atomic.Pointer[raft.Raft] // nil until the library has been started
	damaged func(error)               // stops the state; nil before the start
	stored  func(last uint64)         // called after each append; may be nil
}

// StoreLog implements raft.LogStore.
func (s *logStore) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (s *logStore) StoreLogs(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}
	failpoint.Hit(failpoint.RaftLog)
	r := s.raft.Load()
	leads := r != nil && r.State() == raft.Leader // A heartbeat can end the leadership during the write.
	write := func() error { return s.LogStore.StoreLogs(entries) }
	err := write()
	if err != nil && r != nil && s.mustComplete(r, entries[0], leads) {
		err = s.retry(r, write, err)
	}
	failpoint.Hit(failpoint.RaftLogged)
	if s.stored != nil {
		s.stored(entries[len(entries)-1].Index)
	}
	return err
}

// isOnlyVoter reports whether Raft commits an entry without another voter. It also returns true before Raft has started.
func (s *logStore) isOnlyVoter() bool {
	r := s.raft.Load()
	return r == nil || r.State() == raft.Leader && len(voters(servers(r))) == 1
}

// mustComplete reports whether the library would disagree with its log if it learnt that an append has failed. first is
// the first entry of that append.
func (s *logStore) mustComplete(r *raft.Raft, first *raft.Log, leads bool) bool {
	// A leader adopts a new configuration even if the append fails, and then refuses each later change.
	ownConfiguration := leads && first.Type == raft.LogConfiguration
	// A follower has just removed conflicting entries. The library counts them as present until an append succeeds.
	followsTruncation := first.Index <= r.LastIndex()
	// An append whose last fsync fails is in the file nevertheless. A shorter append would overwrite only a part of it.
	last, err := s.LastIndex()
	mayBeStored := err != nil || last >= first.Index
	return ownConfiguration || followsTruncation || mayBeStored
}

// DeleteRange implements raft.LogStore. The removal of entries that are not applied yet must complete, because a failed
// removal may have taken effect, and the library would still count those entries. A compaction may fail.
func (s *logStore) DeleteRange(low, high uint64) error {
	write := func() error { return s.LogStore.DeleteRange(low, high) }
	err := write()
	if r := s.raft.Load(); err != nil && r != nil && high > r.AppliedIndex() {
		return s.retry(r, write, err)
	}
	return err
}

// retry repeats the write that has failed with err, until it succeeds or Raft is shut down. Meanwhile the disk counts as
// hanging: this node acknowledges no entry and grants no vote, and if it leads, the other voters elect another leader.
func (s *logStore) retry(r *raft.Raft, write func() error, err error) error {
	defer s.busy.start(time.Now())()
	s.log.Warn("cannot write the raft log to disk, will retry", "error", err)
	for err != nil && r.State() != raft.Shutdown {
		time.Sleep(termRetry)
		err = write()
	}
	return err
}

// GetLog implements raft.LogStore.
func (s *logStore) GetLog(index uint64, l *raft.Log) error {
	err := s.LogStore.GetLog(index, l)
	switch {
	case errors.Is(err, raft.ErrLogNotFound) && s.standIn(index, l):
		return nil
	case errors.Is(err, ErrCorrupt) && s.damaged != nil:
		s.damaged(err)
		if r := s.raft.Load(); r != nil && index > r.AppliedIndex() && index <= r.CommitIndex() {
			*l = raft.Log{Index: index, Term: r.CurrentTerm(), Type: raft.LogNoop, Extensions: []byte(standInMark)}
			return nil
		}
	}
	return err
}

// standInMark is in the entry that stands for a snapshot. It is never stored, and
// never sent: what was at its index may have been a command.
const standInMark = "snapshot"

func isStandIn(l *raft.Log) bool { return string(l.Extensions) == standInMark }

// standIn fills in the entry at the last snapshot's index for a node that does not
// lead. Its term is the snapshot's, and that is all a follower compares.
func (s *logStore) standIn(index uint64, l *raft.Log) bool {
	r := s.raft.Load()
	if r == nil || r.State() == raft.Leader {
		return false
	}
	at, term := lastSnapshot(r)
	if at != index {
		return false
	}
	*l = raft.Log{Index: index, Term: term, Type: raft.LogNoop, Extensions: []byte(standInMark)}
	return true
}

var errStandIn = errors.New("log entry is only known from a snapshot")

// sendable returns errStandIn for entries that must not be sent: the library may
// still be sending when this node has just ceased to lead.
func sendable(entries []*raft.Log) error {
	for _, l := range entries {
		if isStandIn(l) {
			return errStandIn
		}
	}
	return nil
}

func lastSnapshot(r *raft.Raft) (index, term uint64) {
	st := r.Stats()
	index, _ = strconv.ParseUint(st["last_snapshot_index"], 10, 64)
	term, _ = strconv.ParseUint(st["last_snapshot_term"], 10, 64)
	return index, term
}

// forget removes the entries up to a snapshot that the log does not lead to: it has no
// entry at the snapshot's index, or another one. An entry that is the same there, and
// with it all before it, is what the cluster has committed, and stays.
func forget(log raft.LogStore, index, term uint64) error {
	first, err := log.FirstIndex()
	if err != nil || first == 0 || first > index {
		return err
	}
	var l raft.Log
	err = log.GetLog(index, &l)
	if err == nil && l.Term == term || err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	return log.DeleteRange(first, index)
}
