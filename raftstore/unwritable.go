package raftstore

import (
	"context"
	"errors"
	"slices"
	"time"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

// This file is about a member of Raft whose disk is full or read-only; see Config.AwaitDisk.

// refetchInterval is between two fetches of another server's state.
const refetchInterval = 2 * time.Second

// openFiles sets files, or else unopened.
func (s *Store) openFiles(id identity) error {
	f, err := openFiles(s.cfg, s.cfg.Dir, false)
	if err == nil {
		if err = errors.Join(finish(f, s.cfg.Dir, id), sweep(s.cfg.Dir)); err != nil {
			err = errors.Join(err, f.bolt.Close())
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unopened = err; err == nil {
		s.files = f
	}
	return err
}

// openError returns why the files are not open yet. Once it returns nil, files does not change.
func (s *Store) openError() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unopened
}

// awaitFiles returns when the files are open, which takes a disk that can be written.
func (s *Store) awaitFiles(ctx context.Context) error {
	err := s.openError()
	if err != nil {
		s.cfg.Logger.Warn("the raft log cannot be opened for writing, will retry", "error", err)
	}
	for atomicfile.Unwritable(err) {
		if !chans.Sleep(ctx, termRetry) {
			return ctx.Err()
		}
		var id identity
		if id, err = ownIdentity(s.cfg); err == nil {
			err = s.openFiles(id)
		}
	}
	return err
}

// showWithoutRaft lets View show a state while the disk keeps Raft from applying its log: first the
// log's own, then that of another server. It returns when Raft has applied an entry on a disk that works.
func (s *Store) showWithoutRaft(ctx context.Context) {
	var replayed bool
	for pause := time.Duration(0); chans.Sleep(ctx, pause); {
		stats := s.Stats()
		if pause = termRetry; stats.DiskError == nil {
			if stats.Leader != "" && stats.AppliedIndex >= stats.LastIndex {
				return
			}
			continue
		}
		if !replayed {
			st, err := Peek(s.cfg)
			if replayed = err == nil; replayed {
				s.fsm.lookAhead(st)
			} else {
				s.cfg.Logger.Warn("cannot read the state from the raft log, will retry", "error", err)
			}
		}
		s.fetchFromAny(ctx, stats.Leader)
		pause = refetchInterval
	}
}

// fetchWhileUnwritable keeps View current whenever the log refuses writes, until ctx ends. Raft applies nothing then, but
// the node still hears the leader's heartbeats, so keepCurrent notices nothing. Even a disk that is full at the start may
// refuse its first write much later, because the log file has free pages.
func (s *Store) fetchWhileUnwritable(ctx context.Context) {
	for chans.Wait(ctx, chans.NextTick(refetchInterval)) {
		if stats := s.QuickStats(); stats.DiskError != nil {
			s.fetchFromAny(ctx, stats.Leader)
		}
	}
}

// fetchFromAny shows the state of the first other server that sends one. It asks the leader first, if one is known, because
// another server may be behind as well.
func (s *Store) fetchFromAny(ctx context.Context, leader ipam.NodeID) {
	var servers []ipam.NodeID
	s.View(func(st *ipam.State) {
		for m := range st.Nodes() {
			if m.Role == ipam.RoleServer && !m.Removed && m.ID != s.cfg.NodeID && s.cfg.FetchState != nil {
				servers = append(servers, m.ID)
			}
		}
	})
	if i := slices.Index(servers, leader); i > 0 {
		servers[0], servers[i] = leader, servers[0]
	}
	for _, id := range servers {
		ctx, cancel := context.WithTimeout(ctx, aheadAsk)
		err := s.fetch(ctx, id, s.cfg.addressOf(id))
		if cancel(); err == nil {
			return
		}
	}
}
