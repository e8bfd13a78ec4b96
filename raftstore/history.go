package raftstore

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/ipam"
)

// Raft assumes that a voter never loses an entry that it has acknowledged. A virtual machine that is rolled back breaks
// that assumption: as the leader, it commits new entries at indexes where other nodes have applied different entries. If
// its memory is rolled back too, even the terms are equal. A node whose applied entries the leader lacks has diverged.
// It stops following that leader, and keeps its state until an operator recovers the cluster.
//
// A node applies an entry only after it has compared the preceding entry's checksum with the sender's: logGuard does
// that on a member of Raft, and inbound on a follower. Equal checksums imply equal histories, because each entry is
// unique and was accepted by the same rule. A node that gets no such proof asks the leader; see compare.go.

// entryChecksum identifies an entry by its index, term and content. The value 0 stands for an unknown checksum.
func entryChecksum(l *raft.Log) uint32 {
	if l.Type != raft.LogCommand {
		return logSum(l)
	}
	// Followers do not receive AppendedAt. A command's extensions hold the checksum of its data, and its random tag.
	return logSum(&raft.Log{Index: l.Index, Term: l.Term, Extensions: l.Extensions})
}

// position is a node's place in the cluster's history.
type position struct {
	Cluster    string `json:"cluster"` // empty if the node has no state yet
	Generation uint64 `json:"generation"`
	Life       uint32 `json:"life"`
	Index      uint64 `json:"index"` // of the last applied command
	lastCommand
}

// lastCommand describes the last applied command. It is zero after a snapshot has replaced the state.
type lastCommand struct {
	Previous uint64 `json:"previous"` // the index of the command before it
	Checksum uint32 `json:"checksum"`
}

func positionOf(st *ipam.State) position {
	c, _ := st.Cluster()
	return position{Cluster: c.ID, Generation: c.Generation, Life: c.Life, Index: st.Index()}
}

// sameIncarnation reports whether both positions are in one cluster, with no restore or recovery between them.
func (p position) sameIncarnation(other position) bool {
	return p.Cluster == other.Cluster && p.Generation == other.Generation && p.Life == other.Life
}

func (f *fsm) position() position {
	f.mu.RLock()
	defer f.mu.RUnlock()
	at := positionOf(f.state)
	at.lastCommand = f.last
	return at
}

// isMissingFrom reports whether another node's state is at least as far as this node's, and yet lacks one of its changes.
func (f *fsm) isMissingFrom(other *ipam.State) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return positionOf(other).sameIncarnation(positionOf(f.state)) && other.Index() >= f.state.Index() && other.Lacks(f.state)
}

// checkSnapshot returns ErrDiverged if a snapshot from the given leader belongs to another history. A snapshot names no
// preceding entry, so this node asks the leader. It also compares the states, because the leader may have compacted its log.
//
// It returns errUnverified for a snapshot that is older than this node's state, unless the leader has answered.
func (s *Store) checkSnapshot(ctx context.Context, leader ipam.NodeID, snapshot *ipam.State) error {
	own := s.fsm.position()
	if !positionOf(snapshot).sameIncarnation(own) {
		return nil // A restore replaces the history on purpose.
	}
	if s.fsm.isMissingFrom(snapshot) {
		return s.diverge(leader)
	}
	switch v := s.compareWithLeader(ctx); {
	case v == verdictDiverged:
		return ErrDiverged
	case v == verdictNone && snapshot.Index() < own.Index:
		return errUnverified
	}
	return nil
}

var errUnverified = errors.New("the snapshot is older than this node's state, and the leader has not answered the comparison")

// diverge makes this node stop following a leader, and returns ErrDiverged.
func (s *Store) diverge(leader ipam.NodeID) error {
	if s.history.setDivergedFrom(leader) == "" {
		s.cfg.Logger.Error("the leader lacks entries that this node has applied, as after a rollback; this node has stopped following it",
			"leader", leader.Short(), "index", s.fsm.index())
	}
	return ErrDiverged
}

// confirmHistory records that a leader's history contains this node's. The next confirmation is due after
// confirmationTimeout plus slack.
func (s *Store) confirmHistory(slack time.Duration) {
	s.history.setConfirmed(time.Now().Add(confirmationTimeout + slack))
	if s.history.setDivergedFrom("") != "" {
		s.cfg.Logger.Info("this node follows the leader again")
	}
}

// DivergedPeers returns the nodes that have recently told this leader that they have diverged from it, in order.
func (s *Store) DivergedPeers() []ipam.NodeID {
	h := &s.history
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.peers, func(_ ipam.NodeID, at time.Time) bool { return time.Since(at) > divergedPeerTimeout })
	return slices.Sorted(maps.Keys(h.peers))
}

// historyStatus holds the results of the comparisons. It is not stored: after a restart, the node compares again.
type historyStatus struct {
	mu             sync.Mutex                // guards the block; no other lock is taken under it
	leader         ipam.NodeID               // that this node has diverged from; empty if it has not diverged
	conflict       entryID                   // the last applied entry, if logGuard has refused a leader because of that entry
	confirmedUntil time.Time                 // when this node must ask the leader
	peers          map[ipam.NodeID]time.Time // on the leader: when each diverged node has last asked
}

func (h *historyStatus) divergedFrom() ipam.NodeID {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.leader
}

func (h *historyStatus) hasDiverged() bool { return h.divergedFrom() != "" }

func (h *historyStatus) setDivergedFrom(leader ipam.NodeID) (former ipam.NodeID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	former, h.leader = h.leader, leader
	if leader == "" {
		h.conflict = entryID{}
	}
	return former
}

func (h *historyStatus) setConflict(entry entryID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.conflict = entry
}

// comparison returns the request for the leader. It names the conflicting entry if there is one, because that entry may
// follow the last command, as a new term's first entry does.
func (h *historyStatus) comparison(at position) comparison {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.conflict.index >= at.Index {
		at.Index, at.Checksum = h.conflict.index, h.conflict.checksum
	}
	return comparison{position: at, Diverged: h.leader != ""}
}

func (h *historyStatus) setConfirmed(until time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.confirmedUntil = until
}

func (h *historyStatus) isConfirmed() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.leader == "" && time.Now().Before(h.confirmedUntil)
}

// setPeer records whether a node has diverged from this leader, and returns what was recorded before.
func (h *historyStatus) setPeer(id ipam.NodeID, diverged bool) (was bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, was = h.peers[id]
	delete(h.peers, id)
	if diverged {
		if h.peers == nil {
			h.peers = map[ipam.NodeID]time.Time{}
		}
		h.peers[id] = time.Now()
	}
	return was
}
