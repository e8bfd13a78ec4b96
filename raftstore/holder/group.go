package holder

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
	"stellar.io/stellar/raftstore/journal"
)

// Binds that come while others are under way form a group: one write of the journal, one
// envelope, one entry of Raft's log (docs/internals/decisions.md). A bind that comes while none is under
// way starts at once and alone, so it is as fast as without groups. The binds of a group
// succeed or fail one by one; they share whether the envelope was committed, and its
// request id.

// maxGroup bounds the binds of a group. Each has three commands at most, of 1.3 KB
// together, so a group fits into an envelope (ipam.MaxCommands, 512 KiB).
const maxGroup = 256

const (
	// patience bounds how long binds wait for a group that is under way, as long as further
	// ones come: a healthy cluster commits in a few milliseconds, and with a slow one waiting
	// would double the time of a bind.
	patience   = 20 * time.Millisecond
	leaderPoll = 10 * time.Millisecond // between two looks for a leader
	maxRenew   = 4                     // times that a request id is replaced
)

// outcome is how a proposal ended.
type outcome uint8

const (
	absent    outcome = iota // nothing was proposed
	committed                // and accepted
	refused                  // committed, but the command was refused
	unknown                  // may have been committed, or may yet be
)

// group is a number of binds that are written and proposed together.
type group struct {
	ops      []*bindOp
	proposal *proposal     // the binds that are proposed; nil: none
	how      outcome       // of the envelope: committed also when each command was refused
	results  []ipam.Result // one for each command, if committed
	err      error         // unless committed
}

// queue adds op to the next group. It reports whether that group starts now: then the caller
// must run bindGroup. The caller holds h.mu.
func (h *Holder) queue(op *bindOp) (starts bool) {
	h.waiting = append(h.waiting, op)
	switch {
	case h.running == 0:
	case h.running >= h.cfg.MaxGroups:
		return false
	case len(h.waiting) < h.cfg.Gather && op.begin.Sub(h.lastStart) < patience:
		return false
	}
	h.running++
	return true
}

// nextGroup takes the waiting binds. The caller of bindGroup has counted it in h.running.
func (h *Holder) nextGroup() *group {
	now := h.cfg.Clock.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastStart = now
	n := min(len(h.waiting), maxGroup)
	g := &group{ops: h.waiting[:n:n]}
	h.waiting = h.waiting[n:]
	return g
}

// startNext starts the next group if binds wait.
func (h *Holder) startNext() {
	h.mu.Lock()
	next := len(h.waiting) > 0 && (h.running == 1 || len(h.waiting) >= h.cfg.Gather)
	if !next {
		h.running--
	}
	h.mu.Unlock()
	if next {
		h.cfg.Clock.Go(h.bindGroup)
	}
}

// bindGroup writes the journal and proposes at the same time. The next group does not
// wait for the journal: it has its own write.
func (h *Holder) bindGroup() {
	g := h.nextGroup()
	if len(g.ops) == 0 {
		h.startNext()
		return
	}
	failpoint.Hit(failpoint.HolderPicked)
	id, err := h.seq.next()
	if err != nil {
		h.startNext()
		h.finishBinds(g, err)
		return
	}
	written := h.journal.Begin(h.prepareBinds(g, id)...)
	failpoint.Hit(failpoint.HolderBegun)
	if g.proposal != nil {
		h.commitBinds(g)
	}
	h.startNext()
	failpoint.Hit(failpoint.HolderCommitted)
	werr := written.Wait(context.Background())
	failpoint.Hit(failpoint.HolderWritten)
	h.finishBinds(g, werr)
}

// prepareBinds gives the binds of a group their request id and tracks those that are to be
// proposed. It returns the records of all.
func (h *Holder) prepareBinds(g *group, id ipam.RequestID) []journal.Record {
	records := make([]journal.Record, 0, len(g.ops))
	h.mu.Lock()
	defer h.mu.Unlock()
	f := &proposal{env: ipam.Envelope{Request: id}}
	for _, op := range g.ops {
		l := op.lease
		l.request, l.answered = id, false
		records = append(records, l.record(journal.OpBind, h.fence))
		if !h.alone && l.proposal == nil {
			op.at = 0
			f.leases = append(f.leases, l)
		}
	}
	if len(f.leases) > 0 {
		g.proposal = f
		h.track(f)
	}
	return records
}

// commitBinds proposes a group until there is an outcome, or CommitWait has passed for its
// first bind: from then on all leases are provisional at once.
func (h *Holder) commitBinds(g *group) {
	wait := h.cfg.CommitWait - h.cfg.Clock.Now().Sub(g.ops[0].begin)
	ctx, cancel := h.cfg.Clock.WithTimeout(context.Background(), wait)
	defer cancel()
	f := g.proposal
	h.bindCommands(g)
	renewed := 0
	for {
		results, err := h.cfg.Store.Propose(ctx, f.env)
		switch {
		case errors.Is(err, raftstore.ErrUnknownOutcome):
			g.how, g.err = unknown, err
			return
		case errors.Is(err, ipam.ErrInvalid), errors.Is(err, raftstore.ErrStopped):
			g.how, g.err = refused, err
			return
		case err != nil:
			if h.cfg.Clock.Sleep(ctx, leaderPoll) != nil {
				g.how, g.err = absent, err
				return
			}
			continue
		}
		if !staleRequest(results[len(results)-1].Err) || renewed == maxRenew {
			g.how, g.results = committed, results
			return
		}
		// A number that was never used is known to the state: skip what was used.
		renewed++
		h.seq.skip()
		id, err := h.seq.next()
		if err != nil {
			g.how, g.err = absent, err
			return
		}
		f.env.Request = id
	}
}

// staleRequest reports whether the state refused a request id, and so executed nothing.
func staleRequest(err error) bool {
	return errors.Is(err, ipam.ErrRequestForgotten) || errors.Is(err, ipam.ErrRequestReused)
}

// bindCommands makes the group's envelope: a bind for each lease, after the release of any
// other lease that the replica has for the address or the owner.
func (h *Holder) bindCommands(g *group) {
	f := g.proposal
	release := func(a netip.Addr, o ipam.Owner) {
		f.env.Commands = append(f.env.Commands, ipam.ReleaseLease{Fence: h.fence, Addr: a, Owner: o})
	}
	f.env.Commands = make([]ipam.Command, 0, len(g.ops))
	h.cfg.Store.View(func(s *ipam.State) {
		for _, op := range g.ops {
			if op.at < 0 {
				continue
			}
			l := op.lease
			if at, ok := s.Lease(l.addr); ok && at.State != ipam.Cooling && at.Owner != l.owner {
				release(l.addr, at.Owner)
			}
			if has, ok := s.LeaseByOwner(l.owner); ok && has.Addr != l.addr && has.Subnet == h.fence.Subnet {
				release(has.Addr, l.owner)
			}
			op.at = len(f.env.Commands)
			f.binds = append(f.binds, binding{l, op.at})
			f.env.Commands = append(f.env.Commands, l.bindCommand(h.fence))
		}
	})
}

// finishBinds stores the outcome of a group and ends its operations. jerr is the error of the
// journal, which then does not have the binds.
func (h *Holder) finishBinds(g *group, jerr error) {
	var undone []*bindOp
	h.mu.Lock()
	h.settleGroup(g)
	due := len(h.unresolved) > 0
	for _, op := range g.ops {
		how := h.settleBind(g, op)
		op.err = errors.Join(op.err, jerr)
		op.result = h.view(op.lease)
		// After a committed bind the replica is up to date, unless it had the owner's lease
		// before, perhaps in another state.
		due = due || op.err != nil || how != committed || op.again
		if op.err != nil && !h.unbind(op, how, jerr) {
			undone = append(undone, op)
			continue
		}
		h.end(op.lease)
	}
	h.mu.Unlock()
	if len(undone) > 0 {
		h.undo(undone)
	}
	if _, large := h.journal.Size(); due || large {
		h.wake()
	}
}

// settleGroup stores the outcome of a group's envelope. The caller holds h.mu.
func (h *Holder) settleGroup(g *group) {
	switch {
	case g.proposal == nil:
	case g.how == unknown:
		h.unresolved = append(h.unresolved, g.proposal)
		h.goAlone(g.err)
	case g.how == absent:
		h.untrack(g.proposal)
		h.goAlone(g.err)
	default:
		h.untrack(g.proposal)
	}
}

// settleBind stores and returns the outcome of op's command. The caller holds h.mu.
func (h *Holder) settleBind(g *group, op *bindOp) outcome {
	l := op.lease
	if op.at < 0 {
		return absent
	}
	if g.how != refused && g.how != committed {
		return g.how
	}
	l.answered = true
	err := g.err
	if g.how == committed {
		err = g.results[op.at].Err
	}
	switch {
	case err == nil:
		l.confirmed = true
		h.alone, h.caughtUp = false, true
		return committed
	case fencing(err):
		h.halt(fmt.Errorf("%w: %w", ErrFenced, err))
		err = h.halted
	case errors.Is(err, raftstore.ErrStopped):
		h.halt(err)
	case !l.static && (errors.Is(err, ipam.ErrAddressTaken) || errors.Is(err, ipam.ErrAddressReserved)):
		err = fmt.Errorf("%w: %w", errNext, err)
	}
	op.err = err
	return refused
}

// unbind takes the address back from an owner whose bind failed. It reports false when undo
// must follow. The caller holds h.mu.
func (h *Holder) unbind(op *bindOp, how outcome, jerr error) (done bool) {
	l := op.lease
	l.active = false
	delete(h.owners, l.owner)
	switch {
	case how == refused && jerr == nil:
		return false
	case how == absent && !op.again:
		h.drop(l) // only the failed journal may have it
	default:
		l.unwritten = true
		h.cool(l)
	}
	return true
}

// undo restores the journal's records from before binds that the state refused, and ends
// those binds.
func (h *Holder) undo(ops []*bindOp) {
	records := make([]journal.Record, 0, len(ops))
	h.mu.Lock()
	for _, op := range ops {
		l := op.lease
		r := journal.Record{Op: journal.OpFree, Addr: l.addr}
		if op.again {
			r = l.record(journal.OpRelease, h.fence)
		} else if l.before != nil {
			r = l.before.record(journal.OpRelease, h.fence)
		}
		records = append(records, r)
	}
	h.mu.Unlock()
	// Until this is durable a restart would propose the bind again; so the address is
	// not handed out before: the operation is not over.
	err := h.journal.Append(context.Background(), records...)
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, op := range ops {
		l := op.lease
		if op.again || err != nil {
			l.unwritten = err != nil
			h.cool(l)
		} else if h.drop(l); errors.Is(op.err, ipam.ErrAddressReserved) {
			h.kept[l.addr] = h.picker.Reserve(l.addr) == nil
			h.recheck = true
		}
		h.end(l)
	}
}

// goAlone makes all further leases provisional at once. The caller holds h.mu.
func (h *Holder) goAlone(err error) {
	if !h.alone {
		h.alone = true
		h.log.Warn("no commit in time, leases are provisional until one succeeds",
			"subnet", h.cfg.Subnet.Prefix, "wait", h.cfg.CommitWait, "error", err)
	}
}
