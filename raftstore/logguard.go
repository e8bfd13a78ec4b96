package raftstore

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/ipam"
)

// logGuard makes hashicorp/raft compare entries by their checksums, and not only by their terms; history.go says why.
//
//   - If a leader's entry differs from an applied entry, this node has diverged, and the request is refused.
//   - If it differs from an entry that is not applied yet, the library replaces that entry, as it does when the terms
//     differ. A rolled-back voter catches up that way.
//
// The checksum of the entry before a request travels in the request's deprecated field Leader, which the library ignores.
// Where one side does not know a checksum, only the terms are compared.
//
// logGuard is also the log that the library reads. The transport calls admit for one request at a time.
type logGuard struct {
	*raft.LogCache
	s *Store

	incoming  atomic.Pointer[raft.AppendEntriesRequest] // the request that the library is handling, or nil
	installed entryID                                   // the last entry of the last snapshot from a leader; only admit's caller uses it
}

// entryID identifies an entry. A zero term or checksum is unknown.
type entryID struct {
	index, term uint64
	checksum    uint32
}

func identify(l *raft.Log) entryID {
	if isStandIn(l) {
		return entryID{index: l.Index, term: l.Term}
	}
	return entryID{l.Index, l.Term, entryChecksum(l)}
}

// differsFrom reports whether two entries at one index are known to differ.
func (e entryID) differsFrom(other entryID) bool {
	termsDiffer := e.term != 0 && other.term != 0 && e.term != other.term
	checksumsDiffer := e.checksum != 0 && other.checksum != 0 && e.checksum != other.checksum
	return termsDiffer || checksumsDiffer
}

// stored returns the entry at index in this node's log. Its term is zero if the log lacks it.
func (g *logGuard) stored(index uint64) entryID {
	var l raft.Log
	if index == 0 || g.LogCache.GetLog(index, &l) != nil {
		return entryID{index: index}
	}
	return identify(&l)
}

// addChecksum adds the checksum of the preceding entry to a request that this node sends.
func (g *logGuard) addChecksum(req *raft.AppendEntriesRequest) {
	if !isHeartbeat(req) {
		req.Leader = g.encodeChecksum(req.PrevLogEntry, req.PrevLogTerm) //nolint:staticcheck // See logGuard.
	}
}

// addSnapshotChecksum adds the checksum of a snapshot's last entry to a request that this node sends.
func (g *logGuard) addSnapshotChecksum(req *raft.InstallSnapshotRequest) {
	req.Leader = g.encodeChecksum(req.LastLogIndex, req.LastLogTerm)
}

func (g *logGuard) encodeChecksum(index, term uint64) []byte {
	entry := g.stored(index)
	if entry.term != term { // A deposed leader may have replaced the entry meanwhile.
		return appendSum(nil, 0)
	}
	return appendSum(nil, entry.checksum)
}

func decodeChecksum(field []byte) uint32 {
	_, checksum, _ := cutSum(field)
	return checksum
}

var errDeposed = errors.New("this node has applied entries of a later term")

// checkLeader returns an error if the library must not hear from a leader or candidate.
func (g *logGuard) checkLeader(r *raft.Raft, sender raft.RPCHeader, term uint64) error {
	if from := g.s.history.divergedFrom(); from != "" && from == ipam.NodeID(sender.ID) {
		return ErrDiverged
	}
	if term >= r.CurrentTerm() {
		return nil
	}
	// A leader whose term is below an applied entry's is either deposed, and loses its lease anyway, or rolled back. The library's
	// answer would make a rolled-back leader step down once for each lost term, so that it could answer no comparison.
	if applied := g.stored(r.AppliedIndex()); term < applied.term {
		g.s.history.setConflict(applied)
		return errDeposed
	}
	return nil
}

// admit returns an error if the library must not get a request. Otherwise the caller passes the library's response to answered.
func (g *logGuard) admit(r *raft.Raft, rpc *raft.RPC) (answered func(raft.RPCResponse), err error) {
	ignore := func(raft.RPCResponse) {}
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		if err := g.checkLeader(r, req.RPCHeader, req.Term); err != nil || req.Term < r.CurrentTerm() {
			return ignore, err
		}
		return g.admitEntries(r, req)
	case *raft.InstallSnapshotRequest:
		if err := g.checkLeader(r, req.RPCHeader, req.Term); err != nil || req.Term < r.CurrentTerm() {
			return ignore, err
		}
		return g.admitSnapshot(req, rpc)
	case *raft.RequestPreVoteRequest:
		return ignore, g.checkLeader(r, req.RPCHeader, r.CurrentTerm())
	case *raft.RequestVoteRequest:
		return ignore, g.checkLeader(r, req.RPCHeader, r.CurrentTerm())
	}
	return ignore, nil
}

// admitEntries compares a current leader's request with this node's log.
func (g *logGuard) admitEntries(r *raft.Raft, req *raft.AppendEntriesRequest) (answered func(raft.RPCResponse), err error) {
	applied := r.AppliedIndex()
	previous := entryID{req.PrevLogEntry, req.PrevLogTerm, decodeChecksum(req.Leader)} //nolint:staticcheck // See logGuard.
	previousDiffers := g.contradicts(previous)
	diverged := previousDiffers && previous.index <= applied
	for _, l := range req.Entries {
		diverged = diverged || l.Index <= applied && g.contradicts(identify(l))
	}
	rejected := previousDiffers || previous.index > 0 && g.stored(previous.index).term == 0
	mayUndoRestore := diverged && rejected && g.endsWithRestore(applied)
	isStillLeader := req.Term >= r.CurrentTerm()
	if diverged && isStillLeader && !mayUndoRestore {
		g.s.history.setConflict(g.stored(applied))
		return nil, g.s.diverge(ipam.NodeID(req.ID))
	}
	if rejected {
		req.PrevLogTerm = 0 // No entry has that term, so the library asks the leader for earlier entries.
	}
	g.incoming.Store(req)
	return func(resp raft.RPCResponse) {
		g.incoming.Store(nil)
		if result, ok := resp.Response.(*raft.AppendEntriesResponse); ok && result.Success && lastIndexOf(req) >= applied {
			g.s.confirmHistory(0)
		}
	}, nil
}

// endsWithRestore reports whether this node may have applied nothing since a restore. The library applies a restore
// before a majority has it, so a later leader may rightly lack it. That leader's snapshot then undoes the restore.
func (g *logGuard) endsWithRestore(applied uint64) (reclaiming bool) {
	g.s.View(func(st *ipam.State) { _, reclaiming = st.Generation() })
	return reclaiming && g.stored(applied).checksum == 0
}

// contradicts reports whether this node has another entry in the place of a leader's entry.
func (g *logGuard) contradicts(entry entryID) bool {
	return entry.differsFrom(g.stored(entry.index)) || entry.index == g.installed.index && entry.differsFrom(g.installed)
}

// admitSnapshot reads and checks a current leader's snapshot, because the library stores a snapshot before it reads it.
func (g *logGuard) admitSnapshot(req *raft.InstallSnapshotRequest, rpc *raft.RPC) (answered func(raft.RPCResponse), err error) {
	data, err := io.ReadAll(rpc.Reader)
	if err != nil {
		return nil, err
	}
	rpc.Reader = bytes.NewReader(data)
	if snapshot, err := ipam.Restore(bytes.NewReader(data)); err == nil { // The library reports an unreadable snapshot.
		_, _, answersComparisons := cutSum(req.Leader) // A leader of 17c3baa8 does not.
		err := g.s.checkSnapshot(context.Background(), ipam.NodeID(req.ID), snapshot)
		if errors.Is(err, ErrDiverged) || err != nil && answersComparisons {
			return nil, err
		}
	}
	return func(resp raft.RPCResponse) {
		if result, ok := resp.Response.(*raft.InstallSnapshotResponse); ok && result.Success {
			g.installed = entryID{req.LastLogIndex, req.LastLogTerm, decodeChecksum(req.Leader)}
		}
	}, nil
}

// GetLog implements raft.LogStore. If the incoming request has another entry at index, GetLog returns an entry of
// term 0, which the library then replaces.
func (g *logGuard) GetLog(index uint64, l *raft.Log) error {
	err := g.LogCache.GetLog(index, l)
	req := g.incoming.Load()
	isIncoming := req != nil && index > req.PrevLogEntry && index <= lastIndexOf(req)
	if err != nil || !isIncoming {
		return err
	}
	for _, sent := range req.Entries {
		if sent.Index == index && identify(sent).differsFrom(identify(l)) {
			*l = raft.Log{Index: index, Type: raft.LogNoop, Extensions: []byte(standInMark)}
		}
	}
	return nil
}
