package raftstore

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

// The entries alone do not reveal each divergence: a rolled-back leader may be far behind this node, or may not know
// this node at all. So a node that replication has not confirmed lately sends its position to the leader. The same
// request tells the leader which nodes have diverged.

const (
	// confirmationTimeout is how long a confirmation lasts. An idle leader repeats it within maxIdleDelay.
	confirmationTimeout = maxIdleDelay + time.Second
	// compareInterval is the time between two comparisons of an unconfirmed node.
	compareInterval = 2 * time.Second
	// compareTimeout bounds a comparison. It must be well below rpcTimeout, because a snapshot waits for it.
	compareTimeout = 1500 * time.Millisecond
	// divergedPeerTimeout is how long the leader reports a diverged node after that node's last request.
	divergedPeerTimeout = 5 * compareInterval
)

// comparison is the body of a ForwardCompare request.
type comparison struct {
	position
	// Diverged is set if the sender has stopped following. The leader cannot verify that once it has compacted its log.
	Diverged bool `json:"diverged"`
}

// verdict is the leader's answer to a comparison. Its values are part of the protocol.
type verdict uint64

const (
	verdictNone      verdict = iota // no leader has answered
	verdictUnknown                  // the leader cannot tell, because one side lacks the entry's checksum
	verdictContained                // the leader's log has the sender's last command
	verdictDiverged                 // the leader's history lacks that command
	verdictRecovered                // the leader has a later generation, which replaces the sender's history
)

// watchHistory compares this node's position with the leader's log whenever it is unconfirmed, until ctx ends.
func (s *Store) watchHistory(ctx context.Context) {
	for chans.Wait(ctx, chans.NextTick(compareInterval)) {
		switch {
		case s.leads():
			s.confirmHistory(0)
		case !s.history.isConfirmed():
			s.compareWithLeader(ctx)
		}
	}
}

// compareWithLeader asks for the leader's verdict, and acts on it.
func (s *Store) compareWithLeader(ctx context.Context) verdict {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	q := request{kind: ForwardCompare, node: s.cfg.NodeID, follows: s.following != nil}
	q.comparison = s.history.comparison(s.fsm.position())
	data, err := q.encode()
	if err != nil {
		return verdictNone
	}
	var answer answerMsg
	var first sync.Once
	var calls sync.WaitGroup
	for id, address := range s.possibleLeaders() {
		calls.Go(func() {
			if a := s.answerTo(ctx, id, address, data); a.err == nil && a.leader.Valid() {
				first.Do(func() { answer = a })
				cancel()
			}
		})
	}
	calls.Wait()
	switch verdict(answer.index) {
	case verdictDiverged:
		_ = s.diverge(answer.leader) // The verdict is the result.
	case verdictContained, verdictRecovered:
		s.confirmHistory(0)
	case verdictNone, verdictUnknown:
	}
	return verdict(answer.index)
}

// possibleLeaders returns the addresses of the servers through which this node may reach the leader. It returns none if
// this node's state does not list it as a member, because the leader then need not know it either.
func (s *Store) possibleLeaders() map[ipam.NodeID]string {
	servers := map[ipam.NodeID]string{}
	s.fsm.mu.RLock()
	own, registered := s.fsm.state.Node(s.cfg.NodeID)
	for n := range s.fsm.state.Nodes() {
		if n.Role == ipam.RoleServer && !n.Removed && n.ID != s.cfg.NodeID {
			servers[n.ID] = n.Address
		}
	}
	s.fsm.mu.RUnlock()
	if !registered || own.Removed || s.cfg.Forward == nil {
		return nil
	}
	for id := range servers {
		if address := s.cfg.addressOf(id); address != "" {
			servers[id] = address
		}
	}
	return servers
}

// compareFor answers another node's comparison. It first verifies this node's leadership, because only a current leader
// must have all committed entries. It waits for no commit, because the sender may be needed for that.
func (s *Store) compareFor(ctx context.Context, node ipam.NodeID, c comparison) answerMsg {
	r, err := s.begin()
	if err != nil {
		return answerMsg{err: err}
	}
	defer s.proposals.Done()
	if leadTerm(r) == 0 {
		return answerMsg{err: ErrNoLeader}
	}
	if err := s.verify(ctx, r); err != nil {
		return answerMsg{err: err}
	}
	v := s.verdictOn(r, node, c.position)
	diverged := v == verdictDiverged || v == verdictUnknown && c.Diverged
	if wasKnown := s.history.setPeer(node, diverged); diverged && !wasKnown {
		s.cfg.Logger.Error("a node has applied entries that this leader lacks, as after a rollback", "peer", node.Short(), "index", c.Index)
	}
	return answerMsg{index: uint64(v), leader: s.cfg.NodeID}
}

// verdictOn looks a node's position up in this leader's log.
func (s *Store) verdictOn(r *raft.Raft, node ipam.NodeID, theirs position) verdict {
	own := s.fsm.position()
	// A restore into the running cluster keeps Raft's members, and continues their log.
	restored := own.Generation > theirs.Generation && member(r, raft.ServerID(node))
	registered, _ := s.record(node)
	lacksRegistration := !registered && own.Index >= theirs.Index
	switch {
	case own.Generation > theirs.Generation && !restored:
		return verdictRecovered
	case !own.sameIncarnation(theirs) && !restored:
		return verdictUnknown
	case lacksRegistration || theirs.Index > r.LastIndex():
		return verdictDiverged
	}
	var l raft.Log
	switch {
	case theirs.Checksum == 0 || s.log.GetLog(theirs.Index, &l) != nil || isStandIn(&l):
		return verdictUnknown
	case entryChecksum(&l) != theirs.Checksum:
		return verdictDiverged
	}
	return verdictContained
}
