package raftstore

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

// A member stops at an entry that its program cannot read (ipam.Level). So the leader
// takes the first entry of a level only when every member can read it: all voters, and
// all others that have answered within awayAfter. That entry raises the cluster's level
// for good, in the state; later ones pass by that alone, whoever leads. No member's word
// opens the gate: each speaks for its own program, and the leader judges.
// The gate is always open for the levels up to Config.OldestLevel.

const (
	// awayAfter is for how long a member without a vote must have been silent to be no
	// obstacle any more. It stops when it comes back, until it is upgraded.
	awayAfter = 12 * time.Hour
	awayPoll  = time.Minute
)

// absences is since when members whose program is too old have not answered this leader.
type absences struct {
	mu    sync.Mutex // guards since
	since map[ipam.NodeID]time.Time
}

// away reports whether a member has been silent for long enough.
func (a *absences) away(id ipam.NodeID, now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	since, silent := a.since[id]
	return silent && now.Sub(since) >= awayAfter
}

// note replaces what is known by who is silent now.
func (a *absences) note(silent []ipam.NodeID, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	next := make(map[ipam.NodeID]time.Time, len(silent))
	for _, id := range silent {
		next[id] = now
		if since, before := a.since[id]; before {
			next[id] = since
		}
	}
	a.since = next
}

// watchOld asks the members whose program is too old whether they are there, until ctx
// ends with this node's leadership. There are none, but for the time of an upgrade.
func (s *Store) watchOld(ctx context.Context) {
	tick := time.Tick(awayPoll)
	defer s.absent.note(nil, time.Time{}) // another leader hears them from now on
	for {
		var silent []ipam.NodeID
		for _, n := range s.olderThan(ipam.Level) {
			if s.cfg.Answers != nil && !s.cfg.Answers(ctx, n) && ctx.Err() == nil {
				silent = append(silent, n.ID)
			}
		}
		s.absent.note(silent, time.Now())
		if !chans.Wait(ctx, tick) {
			return
		}
	}
}

// olderThan returns the other members whose program is below a level. Routers read no entries.
func (s *Store) olderThan(level int) (old []ipam.Node) {
	s.View(func(st *ipam.State) {
		for n := range st.Nodes() {
			if !n.Removed && n.ID != s.cfg.NodeID && n.Role != ipam.RoleRouter && n.Version.Level() < level {
				old = append(old, n)
			}
		}
	})
	return old
}

// mayPropose returns ErrOldMember when some member could not read the entry. On a node
// that does not lead it asks only whether the leader could, and the server that passes
// the entry on to it: the leader judges the others.
func (s *Store) mayPropose(r *raft.Raft, data []byte) error {
	open := 0
	s.View(func(st *ipam.State) {
		if c, ok := st.Cluster(); ok {
			open = c.Level
		}
	})
	if open >= ipam.Level {
		return nil // all that this program writes
	}
	level, what, err := s.levelOf(data)
	if err != nil || level <= max(open, 1) {
		return err
	}
	old := s.olderThan(level)
	var hinder func(ipam.NodeID) bool
	if leadTerm(r) != 0 {
		if level <= s.cfg.OldestLevel {
			return nil
		}
		members, now := servers(r), time.Now()
		hinder = func(id ipam.NodeID) bool {
			m, _ := findServer(members, raft.ServerID(id))
			return m.ID != "" && m.Suffrage == raft.Voter || !s.absent.away(id, now)
		}
	} else {
		addr, leader := s.leaderOf(r)
		via, _ := s.via(nodeID(leader), string(addr))
		hinder = func(id ipam.NodeID) bool { return id == nodeID(leader) || id == via }
	}
	for _, n := range old {
		if hinder(n.ID) {
			return tooOld(what, old)
		}
	}
	return nil
}

// tooOld names the members that have to be upgraded before what an entry needs is used.
func tooOld(what string, old []ipam.Node) error {
	var names []string
	for _, n := range old {
		names = append(names, fmt.Sprintf("%s (version %s)", n.Name, n.Version))
	}
	return fmt.Errorf("%w: %s does not support %s", ErrOldMember, strings.Join(names, ", "), what)
}
