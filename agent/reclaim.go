package agent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
)

// If a container cannot get an address, the agent may reclaim an address from two kinds of owners:
//   - A finished container has exited, has no pending restart and did not request a fixed address. It loses its address
//     only if the subnet is full, and gets a new address when it starts again.
//   - A missing container has a lease from before the agent started, but does not exist in containerd, for example
//     after a restore. If another container needs the address, the agent releases the lease without the usual waiting
//     period.
//
// In both cases, the worker for the old container inspects it again before releasing the lease.

const (
	// minFinished is how long a container must have been stopped before its address can be reclaimed. The delay lets a
	// restarting container keep its address. A container that needs the address sooner waits.
	minFinished = 3 * time.Second
	// reclaimTimeout limits how long an allocation waits for other containers' addresses to be released. After a
	// timeout, the allocation fails and is retried later.
	reclaimTimeout = 5 * time.Second
	// reclaimHold is the hold's deadline for a container that reclaims an address. It leaves time for the attach.
	reclaimHold = reclaimTimeout + 2*time.Second

	reasonReclaimed = "the subnet was full: the container gets an address when it starts"
)

// errAddressDeferred is returned when a container has exited, has no address, and finds the subnet full. Stopped
// containers normally hold an address for their next start. This container gets one only when it starts.
var errAddressDeferred = errors.New(reasonReclaimed)

// addReclaimFacts records when the container finished, and sets f.yields if the container must give up its address.
func (p *pass) addReclaimFacts(rec *record, f *facts) {
	if f.containerd != answerPresent || f.task == taskUnknown || p.c.isAttachment() {
		return
	}
	finished, last := rec.shared.finished, p.agent.history.last(p.identityOf(rec))
	switch {
	case f.task == taskLive || f.inhabited:
		finished, rec.ran, rec.yields = time.Time{}, true, false
	case rec.config == nil || rec.config.IP.IsValid() || p.c.restart.pending:
		finished, rec.yields = time.Time{}, false
	case !finished.IsZero():
	case !rec.ran && last.Owner == rec.owner && !last.Finished.IsZero():
		finished = last.Finished
	case rec.ran || rec.endpoint != nil || p.c.restart.exited:
		finished = p.agent.now()
	case !f.lease && p.c.shared.created.Before(p.agent.started):
		finished = p.c.shared.created // An earlier agent may have reclaimed this container's address.
	}
	p.agent.mu.Lock()
	defer p.agent.mu.Unlock()
	rec.shared.finished = finished
	rec.yields = rec.yields || p.agent.reclaiming[rec.owner] && rec.longFinished(p.agent.now())
	f.yields = rec.yields
}

func (r *record) longFinished(now time.Time) bool {
	return !r.shared.finished.IsZero() && now.Sub(r.shared.finished) >= minFinished
}

// bindReclaiming allocates an address. If the subnet is full or the requested address is taken, it tries to reclaim an
// address from another container.
func (p *pass) bindReclaiming(ctx context.Context, rec *record, r holder.BindRequest) (holder.Lease, error) {
	lease, err := p.bindPreferring(ctx, r, p.identityOf(rec))
	if errors.Is(err, ipam.ErrNoAvailableIP) && !rec.shared.finished.IsZero() {
		return lease, errAddressDeferred
	}
	wait, cancel := p.agent.waits.WithTimeout(ctx, reclaimTimeout)
	defer cancel()
	for asked := map[ipam.Owner]bool{}; errors.Is(err, ipam.ErrNoAvailableIP) || errors.Is(err, ipam.ErrAddressTaken); {
		from, finished, ok := p.agent.pickReclaimable(r, asked)
		if !ok {
			break
		}
		asked[from.Owner] = true
		p.hold.armFor(reclaimHold)
		if err := p.agent.reclaim(wait, from.Owner, finished); err != nil {
			return lease, fmt.Errorf("reclaim %s: %w", from.Addr, err)
		}
		lease, err = p.bindAfter(ctx, wait, r, lastAddress{Addr: from.Addr, Owner: from.Owner})
	}
	return lease, err
}

// pickReclaimable chooses a lease to reclaim for a request, and adds its owner to a.reclaiming. It prefers missing
// containers, and then the container that finished first. If it finds a lease, the caller must call reclaim.
func (a *Agent) pickReclaimable(r holder.BindRequest, except map[ipam.Owner]bool) (found holder.Lease, earliest time.Time, ok bool) {
	leases := a.cfg.Leases.All()
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, l := range leases {
		suits := l.Network == r.Network && (r.Avoid == nil || !r.Avoid.Contains(l.Addr))
		if r.Want.IsValid() {
			suits = l.Addr == r.Want
		}
		if !suits {
			continue
		}
		if except[l.Owner] || a.reclaiming[l.Owner] || subjectOf(l.Owner) == subjectOf(r.Owner) {
			continue
		}
		if finished, can := a.reclaimable(l, r.Want); can && (!ok || finished.Before(earliest)) {
			found, ok, earliest = l, true, finished
		}
	}
	if ok {
		a.reclaiming[found.Owner] = true
	}
	return found, earliest, ok
}

// reclaimable reports whether lease l may be taken from its owner to satisfy a new allocation. want is the requested
// address, or zero if any address will do.
//
// finished is the time at which the owner exited. It is zero if the agent has never seen the owner in containerd, so
// that such leases are reclaimed first. The caller holds the agent's lock.
func (a *Agent) reclaimable(l holder.Lease, want netip.Addr) (finished time.Time, ok bool) {
	c := a.containers[subjectOf(l.Owner)]
	if c == nil || c.isAttachment() {
		return time.Time{}, false
	}
	if c.shared.created.IsZero() { // This agent has never seen the container in containerd.
		return time.Time{}, want.IsValid() || c.shared.gone
	}
	for _, r := range c.current() {
		if r.owner == l.Owner {
			return r.shared.finished, !want.IsValid() && !r.shared.finished.IsZero()
		}
	}
	return time.Time{}, false
}

// reclaim tries to free the address of owner o, whose container exited at the time finished. It waits until minFinished
// has passed and a worker has reconciled o's container once, and then removes o from a.reclaiming. The worker may decide
// that the container keeps its lease.
func (a *Agent) reclaim(ctx context.Context, o ipam.Owner, finished time.Time) error {
	if remaining := finished.Add(minFinished).Sub(a.now()); remaining > 0 {
		a.waits.Sleep(ctx, remaining) // If ctx ends, workUntil returns the error.
	}
	s := subjectOf(o)
	_, err := a.workUntil(ctx, s, func(h *hint) { h.record = true }, firstEndpoint, once)
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.reclaiming, o)
	if errors.Is(err, errGone) {
		return nil
	}
	return err
}

// isReclaiming reports whether a container waits for the owner's address.
func (a *Agent) isReclaiming(o ipam.Owner) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.reclaiming[o]
}

// Reclaimable returns how many addresses in a network can be reclaimed for new containers when the subnet is full.
func (a *Agent) Reclaimable(network string) (n int) {
	leases := a.cfg.Leases.All()
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, l := range leases {
		if _, ok := a.reclaimable(l, netip.Addr{}); ok && l.Network == network {
			n++
		}
	}
	return n
}
