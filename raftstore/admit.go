package raftstore

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/ipam"
)

// limitsLevel is the first level whose leaders enforce the limits of package ipam.
const limitsLevel = 3

// admission makes the limits exact under concurrent proposals: the leader checks and applies
// envelopes that add to a table one at a time. Leases do not wait for it.
type admission struct {
	slot chan struct{} // full from an envelope's check until Raft has answered for it; guards term
	term uint64        // in which the state is known to hold all entries of earlier leaders
}

func newAdmission() admission { return admission{slot: make(chan struct{}, 1)} }

// admit checks an envelope against the limits, on the leader. Unless it returns an error, the
// caller calls release once the entry is applied or has failed.
func (s *Store) admit(ctx context.Context, r *raft.Raft, env ipam.Envelope) (release func(), err error) {
	if !env.Grows() {
		return func() {}, nil
	}
	a := &s.admission
	select {
	case a.slot <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ErrBusy, context.Cause(ctx))
	}
	release = func() { <-a.slot }
	if err = s.catchUpInTerm(ctx, r); err == nil {
		s.View(func(st *ipam.State) { err = st.Admit(env.Commands...) })
	}
	if err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// catchUpInTerm waits, once per term, until the entries of earlier terms are applied. It
// writes no entry. The caller holds the admission slot.
func (s *Store) catchUpInTerm(ctx context.Context, r *raft.Raft) error {
	if term := leadTerm(r); term != 0 && term == s.admission.term {
		return nil
	}
	term, commit, err := s.committedInTerm(ctx, r)
	if err == nil {
		_, err = s.applyThrough(ctx, r, commit)
	}
	switch {
	case err == nil:
		s.admission.term = term
	case ctx.Err() != nil:
		return fmt.Errorf("%w: %w", ErrBusy, err)
	}
	return err
}

// admitForOldLeader checks the limits against this node's replica if the leader's program
// has none.
func (s *Store) admitForOldLeader(r *raft.Raft, env ipam.Envelope) (err error) {
	if !env.Grows() {
		return nil
	}
	_, leader := s.leaderOf(r)
	s.View(func(st *ipam.State) {
		if n, ok := st.Node(nodeID(leader)); ok && n.Version.Level() < limitsLevel {
			err = st.Admit(env.Commands...)
		}
	})
	return err
}

// validateForwarded validates another node's envelope, which came in size bytes. Those bytes
// go into the log, so they may hold nothing that decoding dropped, such as an oversized key.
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
