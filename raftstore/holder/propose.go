package holder

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
	"stellar.io/stellar/raftstore/journal"
)

// retryUnresolved proposes the unresolved envelopes again, oldest first.
func (h *Holder) retryUnresolved(ctx context.Context) error {
	h.mu.Lock()
	unresolved := slices.Clone(h.unresolved)
	h.mu.Unlock()
	for _, f := range unresolved {
		if err := failpoint.Err(failpoint.HolderFlight); err != nil {
			return err
		}
		// "Not proposed" speaks of this attempt; an earlier one may still be committed.
		results, err := h.attempt(ctx, f.env)
		if errors.Is(err, ipam.ErrLimit) || errors.Is(err, ipam.ErrInvalid) || errors.Is(err, raftstore.ErrOldMember) {
			// The leader refuses every attempt, and leases must not wait behind this one.
			results, err = slices.Repeat([]ipam.Result{{Err: err}}, len(f.env.Commands)), nil
		}
		if err != nil {
			return err
		}
		if err := h.resolve(f, results); err != nil {
			// The plan sees what the replica lacks now.
			h.log.Debug("a change of unknown outcome was refused", "error", err)
		}
	}
	return nil
}

func (h *Holder) attempt(ctx context.Context, env ipam.Envelope) ([]ipam.Result, error) {
	ctx, cancel := h.cfg.Clock.WithTimeout(ctx, h.cfg.ProposalWait)
	defer cancel()
	results, err := h.cfg.Store.Propose(ctx, env)
	if errors.Is(err, raftstore.ErrStopped) {
		h.mu.Lock()
		h.halt(err)
		h.mu.Unlock()
	}
	return results, err
}

// proposeBind lets the replica have a lease that it lacks.
func (h *Holder) proposeBind(ctx context.Context, c change) error {
	h.mu.Lock()
	l := h.leases[c.addr]
	if !c.valid(l) {
		h.mu.Unlock()
		return nil
	}
	f := &proposal{leases: []*lease{l}, binds: []binding{{l, len(c.commands) - 1}}, env: ipam.Envelope{Request: l.request, Commands: c.commands}}
	for _, a := range c.others {
		other := h.leases[a]
		if other != nil && (other.op != nil || other.proposal != nil) {
			h.mu.Unlock()
			return nil
		}
		if other != nil {
			f.leases = append(f.leases, other)
		}
	}
	if c.yields {
		h.log.Warn("dropping a reservation because its address is in use", "address", c.addr, "owner", l.owner)
		h.recheck = true // the journal's record of it goes when the replica's has gone
	}
	h.track(f)
	renew := l.fresh()
	h.mu.Unlock()
	return h.send(ctx, f, renew)
}

// splitBinds sorts binds by how they are proposed: many together, under a new request id; again
// under their old id, those that share it together, if that was never answered; and single
// where other leases or a reservation have to make room.
func (h *Holder) splitBinds(binds []change) (many []change, again [][]change, single []change) {
	h.mu.Lock()
	defer h.mu.Unlock()
	at := make(map[ipam.RequestID]int) // where in again
	for _, c := range binds {
		l := h.leases[c.addr]
		switch {
		case l == nil || len(c.others) > 0 || c.yields:
			single = append(single, c)
		case l.fresh():
			many = append(many, c)
		default:
			i, ok := at[l.request]
			if !ok {
				i, again = len(again), append(again, nil)
				at[l.request] = i
			}
			again[i] = append(again[i], c)
		}
	}
	return many, again, single
}

// fresh reports whether a proposal about the lease needs a request id of its own: the
// lease has none, or it was answered.
func (l *lease) fresh() bool { return l.answered || l.request == (ipam.RequestID{}) }

// proposeTogether proposes changes in one envelope: releases, marks and frees, or binds,
// all of them fresh or all with the same request id.
func (h *Holder) proposeTogether(ctx context.Context, changes []change) error {
	f := &proposal{}
	renew := true
	h.mu.Lock()
	for _, c := range changes {
		l := h.leases[c.addr]
		if !c.valid(l) {
			continue
		}
		f.leases = append(f.leases, l)
		f.env.Commands = append(f.env.Commands, c.commands...)
		last := len(f.env.Commands) - 1
		if _, binds := f.env.Commands[last].(ipam.BindLease); binds {
			f.binds = append(f.binds, binding{l, last})
			if !l.fresh() {
				f.env.Request, renew = l.request, false
			}
		}
	}
	h.track(f)
	h.mu.Unlock()
	if len(f.env.Commands) == 0 {
		return nil
	}
	return h.send(ctx, f, renew)
}

// valid reports whether the lease is still what the change was made for.
func (c change) valid(l *lease) bool {
	return l != nil && l.op == nil && l.proposal == nil && l.owner == c.owner && l.active == c.active
}

// send proposes f, which is tracked, under a new id if renew is set.
func (h *Holder) send(ctx context.Context, f *proposal, renew bool) error {
	var err error
	if renew {
		f.env.Request, err = h.seq.next()
	}
	var results []ipam.Result
	if err == nil {
		err = failpoint.Err(failpoint.HolderReplicate)
	}
	if err == nil {
		results, err = h.attempt(ctx, f.env)
		failpoint.Hit(failpoint.HolderReplicated)
	}
	if err == nil {
		return h.resolve(f, results)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if errors.Is(err, raftstore.ErrUnknownOutcome) {
		h.unresolved = append(h.unresolved, f)
	} else {
		h.untrack(f)
	}
	return err
}

// resolve stores the answer to a proposal. It returns a refusal that the next round may or may
// not overcome.
func (h *Holder) resolve(f *proposal, results []ipam.Result) error {
	last := results[len(results)-1].Err
	if f.reserves.IsValid() && last == nil {
		c := f.env.Commands[0].(ipam.ReserveAddress)
		if err := h.recordReservation(journal.Record{Op: journal.OpReserve, Subnet: h.fence.Subnet, Prefix: c.Prefix, Reason: c.Reason}); err != nil {
			h.log.Debug("reservation is not in the journal", "address", f.reserves, "error", err)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.alone {
		h.alone = false
		h.log.Info("commits succeed again", "subnet", h.cfg.Subnet.Prefix)
	}
	h.caughtUp = true
	h.untrack(f)
	if f.reserves.IsValid() {
		h.unreserving(f.reserves)
	}
	answers := results
	if len(f.binds) > 0 {
		answers = nil
	}
	for _, b := range f.binds {
		l, answer := b.lease, results[b.at]
		l.answered = l.answered || l.request == f.env.Request
		l.confirmed = l.confirmed || answer.Err == nil && l.active
		answers = append(answers, answer)
	}
	var refusal error
	for _, r := range answers {
		switch {
		case r.Err == nil, staleRequest(r.Err): // the latter will not be executed any more, if it ever was
		case fencing(r.Err):
			h.halt(fmt.Errorf("%w: %w", ErrFenced, r.Err))
		default:
			refusal = fmt.Errorf("%w: %w", errRefused, r.Err)
		}
	}
	return refusal
}
