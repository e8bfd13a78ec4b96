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

// This file keeps a Raft member's view of the state current while its disk is full or read-only; see Config.AwaitDisk.

// refetchInterval is how often the node fetches another server's state while its own disk is unwritable.
const refetchInterval = 2 * time.Second

// openFiles opens the store's files and sets s.files. If that fails, it saves the error in s.unopened.
func (s *Store) openFiles(id identity) error {
	f, err := openFiles(s.cfg, s.cfg.Dir, false)
	if err == nil {
		if err = errors.Join(finish(f, s.cfg.Dir, id), sweep(s.cfg.Dir)); err != nil {
			err = errors.Join(err, f.bolt.Close())
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unopened = err
	if err == nil {
		s.files = f
	}
	return err
}

// openError returns the error that has prevented opening the store's files. Once it returns nil, s.files never changes.
func (s *Store) openError() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unopened
}

// awaitFiles retries opening the store's files until the disk is writable.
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

// showWithoutRaft supplies View with a state while a disk error keeps Raft from applying its log. It first replays the
// local log, and then fetches the state from other servers. It returns when the disk works and Raft has caught up.
func (s *Store) showWithoutRaft(ctx context.Context) {
	var replayed bool
	for pause := time.Duration(0); chans.Sleep(ctx, pause); {
		stats := s.Stats()
		pause = termRetry
		if stats.DiskError == nil {
			if stats.Leader != "" && stats.AppliedIndex >= stats.LastIndex {
				return
			}
			continue
		}
		if !replayed {
			st, err := Peek(s.cfg)
			replayed = err == nil
			if replayed {
				s.fsm.lookAhead(st)
			} else {
				s.cfg.Logger.Warn("cannot read the state from the raft log, will retry", "error", err)
			}
		}
		s.fetchFromAny(ctx, stats.Leader)
		pause = refetchInterval
	}
}

// fetchWhileUnwritable keeps View up to date while the Raft log cannot be written. Raft applies no entries during that
// time, so the state is periodically fetched from another server instead. The usual catch-up loop, keepCurrent, does
// not notice the problem, because the leader's heartbeats still arrive.
//
// fetchWhileUnwritable runs until ctx ends, because writes can begin to fail at any time. For example, a node can start
// normally on a full disk, and fail only after it has used up the free pages inside its log file.
func (s *Store) fetchWhileUnwritable(ctx context.Context) {
	for chans.Wait(ctx, chans.NextTick(refetchInterval)) {
		if stats := s.QuickStats(); stats.DiskError != nil {
			s.fetchFromAny(ctx, stats.Leader)
		}
	}
}

// fetchFromAny fetches the state for View from the first server that answers. It asks the leader first, because other
// servers may be behind.
func (s *Store) fetchFromAny(ctx context.Context, leader ipam.NodeID) {
	var servers []ipam.NodeID
	s.View(func(st *ipam.State) {
		for m := range st.Nodes() {
			isOtherServer := m.Role == ipam.RoleServer && !m.Removed && m.ID != s.cfg.NodeID
			if isOtherServer && s.cfg.FetchState != nil {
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
		cancel()
		if err == nil {
			return
		}
	}
}
