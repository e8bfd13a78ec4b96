package raftstore

import (
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/internal/base/chans"
)

// Besides its heartbeats, the library sends each peer an empty AppendEntries with the commit index
// one to two CommitTimeouts after the last, for ever. The pipeline delays such a message while the
// peer has acknowledged the same one. To Raft that is a slow network, so it is safe.
//
// On a slow or lossy line these messages also keep the leader's lease and the peer's election
// timer fresh: they are pipelined, whereas each heartbeat waits for the answer to the last one. So
// nothing is delayed while a peer's heartbeats are late.

const (
	// maxIdleDelay bounds the delay of a redundant message.
	maxIdleDelay = 2 * time.Second
	// lateMemory is for how long after a late or failed message to a peer none is delayed.
	lateMemory = 10 * time.Second
)

// stored is called after each append to the log.
func (t *transport) stored(last uint64) {
	t.lastIndex.Store(last)
	t.activity.signal()
}

// late records that a message to a peer is late or has failed.
func (t *transport) late(id raft.ServerID) {
	t.contacts.mu.Lock()
	p := t.contacts.of(id, 0)
	first := time.Since(p.late) >= lateMemory
	p.late = time.Now()
	t.contacts.mu.Unlock()
	if first {
		t.activity.signal()
	}
}

// commitsAll reports whether a request has no entries, and commits all that precede it.
func commitsAll(req *raft.AppendEntriesRequest) bool {
	return len(req.Entries) == 0 && req.LeaderCommitIndex > 0 && req.LeaderCommitIndex == req.PrevLogEntry
}

// delayRedundant blocks while req tells the peer nothing new, and the library has nothing else to send.
func (p *pipeline) delayRedundant(req *raft.AppendEntriesRequest) {
	if !p.t.heartbeatsSuffice || !commitsAll(req) || p.committed.Load() != req.LeaderCommitIndex {
		return
	}
	t := p.t
	signalled := t.activity.next()
	if t.lastIndex.Load() != req.PrevLogEntry || leadTerm(t.raft.Load()) != req.Term || time.Since(t.contacts.get(p.id).late) < lateMemory {
		return
	}
	select {
	case <-signalled:
	case <-t.ended:
	case <-chans.TickWithin(maxIdleDelay):
	}
}

// loneVoter reports whether this node is the only voter.
func (s *Store) loneVoter(r *raft.Raft) bool {
	own := false
	for _, srv := range servers(r) {
		if srv.Suffrage != raft.Voter {
			continue
		}
		if own = srv.ID == raft.ServerID(s.cfg.NodeID); !own {
			return false
		}
	}
	return own
}

// reload changes the configuration of the running library.
func (s *Store) reload(r *raft.Raft, change func(*raft.ReloadableConfig)) error {
	s.reloading.Lock()
	defer s.reloading.Unlock()
	rc := r.ReloadableConfig()
	change(&rc)
	return r.ReloadConfig(rc)
}
