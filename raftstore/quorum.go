package raftstore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/internal/base/chans"
)

// maxTrail is how many entries a node may be behind and still count as up to date.
const maxTrail = 250

// answersWithin is how recent a peer's last answer must be to count it among those
// that can be reached: several heartbeats.
func (s *Store) answersWithin() time.Duration { return s.cfg.HeartbeatTimeout }

// answers reports whether a server was heard a moment ago. This node leads.
func (s *Store) answers(id raft.ServerID) bool {
	if id == raft.ServerID(s.cfg.NodeID) {
		return true
	}
	if s.trans == nil {
		return false
	}
	c := s.trans.contacts.get(id)
	return !c.last.IsZero() && time.Since(c.last) <= s.answersWithin()
}

// isStalled reports whether a server answers, but stores no new entries. This node leads.
func (s *Store) isStalled(id raft.ServerID) bool {
	return s.trans != nil && s.answers(id) && s.trans.contacts.get(id).isStalled()
}

// stores reports whether a server can help to commit an entry now. This node leads.
func (s *Store) stores(id raft.ServerID) bool { return s.answers(id) && !s.isStalled(id) }

// trails returns how many of our entries a server lacked when it was last heard;
// false when it was not heard in this term. This node leads.
func (s *Store) trails(r *raft.Raft, id raft.ServerID) (uint64, bool) {
	if id == raft.ServerID(s.cfg.NodeID) {
		return 0, true
	}
	if s.trans == nil {
		return 0, false
	}
	c := s.trans.contacts.get(id)
	has := max(c.lastLog, c.match)
	if has == 0 || c.term != r.CurrentTerm() {
		return 0, false
	}
	last := r.LastIndex()
	return last - min(last, has), true
}

// hear waits a moment until a leader that has just been elected has heard from all
// members, or has seen that they do not answer: before, it would count nobody.
func (s *Store) hear(ctx context.Context, r *raft.Raft) {
	if s.trans == nil {
		return
	}
	for end := time.Now().Add(s.cfg.HeartbeatTimeout); time.Now().Before(end); {
		term, all := leadTerm(r), true
		for _, srv := range servers(r) {
			if srv.ID == raft.ServerID(s.cfg.NodeID) {
				continue
			}
			c := s.trans.contacts.get(srv.ID)
			all = all && (c.silent != nil || c.term == term && (c.match > 0 || c.backlog.rejected))
		}
		if all || term == 0 || !chans.Sleep(ctx, readPoll) {
			return
		}
	}
}

// permitted returns why a change must not be made.
func (s *Store) permitted(r *raft.Raft, next []raft.Server, c Change, pair bool) error {
	if c.Op == ChangeAdd {
		return nil // does not change who votes
	}
	if len(voters(next)) == 0 {
		return fmt.Errorf("%w: it is the last voter", ErrQuorum) // forced or not: the library refuses it too
	}
	if c.Force {
		return nil
	}
	if c.Op == ChangePromote {
		if err := s.ready(r, raft.ServerID(c.Node)); err != nil {
			return err
		}
		if len(voters(next)) == 2 && !pair {
			return fmt.Errorf("%w: with 2 voters, losing either one stops the cluster", ErrQuorum)
		}
	}
	return s.checkQuorum(next)
}

// ready returns ErrNotReady when a node does not answer, is stalled, or is too far behind.
func (s *Store) ready(r *raft.Raft, id raft.ServerID) error {
	if !s.answers(id) {
		return fmt.Errorf("%w: %s has not answered for %s", ErrNotReady, s.nameOf(nodeID(id)), s.answersWithin())
	}
	if s.isStalled(id) {
		return fmt.Errorf("%w: %s does not store new entries", ErrNotReady, s.nameOf(nodeID(id)))
	}
	if behind, known := s.trails(r, id); !known || behind > maxTrail {
		return fmt.Errorf("%w: %s is %d entries behind (maximum %d)", ErrNotReady, s.nameOf(nodeID(id)), behind, maxTrail)
	}
	return nil
}

// checkQuorum returns ErrQuorum with its arithmetic when the voters of a configuration
// that store entries are no majority.
func (s *Store) checkQuorum(list []raft.Server) error {
	var up, down, stalled []string
	for _, v := range voters(list) {
		name := nodeID(v.ID).Short()
		switch {
		case s.isStalled(v.ID):
			stalled = append(stalled, name)
		case s.answers(v.ID):
			up = append(up, name)
		default:
			down = append(down, name)
		}
	}
	all := len(voters(list))
	need := all/2 + 1
	if len(up) >= need {
		return nil
	}
	groups := fmt.Sprintf("available: %s; unreachable: %s", orNone(up), orNone(down))
	if len(stalled) > 0 {
		groups += "; stalled: " + orNone(stalled)
	}
	return fmt.Errorf("%w: %d voters need a quorum of %d, but only %d would be available (%s)", ErrQuorum, all, need, len(up), groups)
}

func orNone(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(slices.Sorted(slices.Values(names)), ", ")
}
