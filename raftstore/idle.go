package raftstore

import (
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/internal/base/chans"
)

// In addition to heartbeats, hashicorp/raft sends each peer an empty AppendEntries with the commit index every one to
// two CommitTimeouts, even when idle. The pipeline delays such a message if the peer has already acknowledged that
// commit index. This is safe, because Raft tolerates a slow network.
//
// On a slow or lossy connection, these messages also renew the leader's lease and reset the peer's election timer. They
// help because they are pipelined, whereas each heartbeat waits for the previous reply. The pipeline therefore delays
// nothing while a peer's heartbeats are late.

const (
	// maxIdleDelay is how long an idle leader may hold back an AppendEntries request that tells the peer nothing new.
	maxIdleDelay = 2 * time.Second
	// lateMemory is how long a peer's connection counts as unreliable after a late or failed message. During that time,
	// no request to the peer is held back.
	lateMemory = 10 * time.Second
)

// stored records the index of the last log entry after an append. It also wakes the pipelines that are holding back a
// request, so that the new entries are replicated at once.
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

// commitsAll reports whether a request carries no entries and marks all earlier entries as committed.
func commitsAll(req *raft.AppendEntriesRequest) bool {
	return len(req.Entries) == 0 && req.LeaderCommitIndex > 0 && req.LeaderCommitIndex == req.PrevLogEntry
}

// delayRedundant delays a request that tells the peer nothing new. It returns after maxIdleDelay, or as soon as Raft
// has other work.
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
		own = srv.ID == raft.ServerID(s.cfg.NodeID)
		if !own {
			return false
		}
	}
	return own
}

// reload changes the configuration of the running Raft instance.
func (s *Store) reload(r *raft.Raft, change func(*raft.ReloadableConfig)) error {
	s.reloading.Lock()
	defer s.reloading.Unlock()
	rc := r.ReloadableConfig()
	change(&rc)
	return r.ReloadConfig(rc)
}
