package raftstore

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

// admission enforces the table limits under concurrent proposals, by counting the commands in flight as if they were
// already applied. Lease commands bypass it.
type admission struct {
	term atomic.Uint64 // the last term in which this leader had applied all earlier entries

	mu       sync.Mutex                  // guards the fields below; acquired before the state's lock
	inFlight map[*ipam.Envelope]struct{} // admitted envelopes that Raft has not completed yet
	landed   chan struct{}               // closed when any envelope in flight completes; nil if nobody is waiting
}

// admit checks that an envelope's commands would not grow an ipam table beyond its size limit. It runs on the leader.
//
// Commands that are still in flight count towards the limits. If the envelope would fit without them, admit waits for
// their outcome, because they may fail. If admit succeeds, the caller must call release once the envelope has been
// applied or has failed.
func (s *Store) admit(ctx context.Context, r *raft.Raft, env ipam.Envelope) (release func(), err error) {
	if !env.Grows() {
		return func() {}, nil
	}
	for {
		if err := s.catchUpInTerm(ctx, r); err != nil {
			return nil, err
		}
		landed, err := s.tryAdmit(&env)
		if err != nil {
			return nil, err
		}
		if landed == nil {
			return func() { s.admission.release(&env) }, nil
		}
		if !chans.Wait(ctx, landed) {
			return nil, fmt.Errorf("%w: %w", ErrBusy, context.Cause(ctx))
		}
	}
}

// tryAdmit registers env as in flight if it fits within the limits, and returns an error if it cannot fit. If the
// outcome depends on other commands in flight, it returns a channel to wait on before retrying.
func (s *Store) tryAdmit(env *ipam.Envelope) (landed <-chan struct{}, err error) {
	a := &s.admission
	a.mu.Lock()
	defer a.mu.Unlock()
	all := slices.Clone(env.Commands)
	for other := range a.inFlight {
		all = append(all, other.Commands...)
	}
	fits := false
	s.View(func(st *ipam.State) {
		// A command stays in a.inFlight for a moment after Raft has applied it. It does not count twice towards the
		// limits, because Admit counts only the table rows that st does not have yet.
		fits = st.Admit(all...) == nil
		if !fits {
			err = st.Admit(env.Commands...)
		}
	})
	switch {
	case err != nil:
		return nil, err
	case !fits:
		if a.landed == nil {
			a.landed = make(chan struct{})
		}
		return a.landed, nil
	}
	if a.inFlight == nil {
		a.inFlight = map[*ipam.Envelope]struct{}{}
	}
	a.inFlight[env] = struct{}{}
	return nil, nil
}

func (a *admission) release(env *ipam.Envelope) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.inFlight, env)
	if a.landed != nil {
		close(a.landed)
		a.landed = nil
	}
}

// catchUpInTerm waits, once per term, until the entries of earlier terms are applied. It
// writes no entry.
func (s *Store) catchUpInTerm(ctx context.Context, r *raft.Raft) error {
	if term := leadTerm(r); term != 0 && term == s.admission.term.Load() {
		return nil
	}
	term, commit, err := s.committedInTerm(ctx, r)
	if err == nil {
		_, err = s.applyThrough(ctx, r, commit)
	}
	switch {
	case err == nil:
		s.admission.term.Store(term)
	case ctx.Err() != nil:
		return fmt.Errorf("%w: %w", ErrBusy, err)
	}
	return err
}

// validateForwarded validates an envelope received from another node. The size argument is the length of the received
// encoding.
//
// The envelope is rejected if decoding discarded some data, such as an oversized key. That data would otherwise enter
// the log unchecked, because the log stores the received bytes.
func validateForwarded(env ipam.Envelope, size int) error {
	if err := env.Validate(); err != nil {
		return err
	}
	data, err := env.Encode()
	if err == nil && size > len(data) {
		return fmt.Errorf("%w: envelope of %d bytes holds commands of %d", ipam.ErrInvalid, size, len(data))
	}
	return err
}
