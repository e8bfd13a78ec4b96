package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// adopt records every endpoint in the kernel and every lease before any worker runs, and
// shows them. Workers then keep those whose container exists as they are, and remove the
// others once it is proven to be gone.
func (a *Agent) adopt(ctx context.Context) error {
	a.started = a.now()
	if err := a.requests.load(); err != nil {
		return fmt.Errorf("read saved attach requests: %w", err)
	}
	if err := a.history.load(); err != nil {
		a.log.Warn("cannot read the containers' last addresses; recreated containers get new ones", "err", err)
	}
	server, err := a.requests.loadServer()
	if err != nil {
		return fmt.Errorf("read the saved containerd server ID: %w", err)
	}
	a.mu.Lock()
	a.doubt.remember(server, a.now())
	a.mu.Unlock()
	endpoints, err := a.cfg.Network.List(ctx)
	if err != nil {
		return fmt.Errorf("list endpoints: %w", err)
	}
	if err := failpoint.Err(failpoint.AgentAdopt); err != nil {
		return err
	}
	// Endpoints first: of several owners with one key, the record belongs to one that has an
	// endpoint.
	inKernel := make(map[ipam.Owner]bool, len(endpoints))
	for _, e := range endpoints {
		inKernel[e.Owner] = true
		a.adoptOwner(e.Owner, &e)
	}
	for _, h := range a.cfg.Leases.All() {
		if !inKernel[h.Owner] {
			a.adoptOwner(h.Owner, nil)
			// No agent has heard of a containerd in this data directory. So the lease came from the cluster, as
			// after a restore, and a missing container was lost with another machine.
			a.container(subjectOf(h.Owner)).deleted = a.cfg.Dir != "" && server == ""
		}
	}
	failpoint.Hit(failpoint.AgentAdopted)
	return nil
}

func (a *Agent) adoptOwner(o ipam.Owner, e *netsetup.Endpoint) {
	r := &record{owner: o, endpoint: e, published: published{unknown: true}}
	r.shared.network = a.networkOfRecord(r)
	if !a.enter(r) {
		return
	}
	p, s := a.newPass(subjectOf(o), hint{}), subjectOf(o)
	if a.cfg.Hold != nil && !s.isAttachment() {
		// At boot, containerd restarts its containers before its API answers.
		a.cfg.Hold.Arm(s.Key, 0)
	}
	idle := ""
	if s.isAttachment() {
		p.inspector.assigner.applyRequest(r, a.requests.adopt(s))
		idle = r.shared.request.idle()
		if r.role.multihomed {
			a.queue.add(s) // grants may have changed meanwhile
		}
	}
	shown := p.reporter.describe(r)
	if s.isAttachment() && shown.IPv6Reason != "" {
		a.queue.add(s) // no listing leads to a pass over it
	}
	switch {
	case e != nil:
		shown.State, shown.Grade = StateAttached, GradeAdopted
	default:
		shown.State, shown.Reason = StateBound, idle
	}
	if !s.isAttachment() {
		shown.Created = time.Unix(0, o.Created)
	}
	p.reporter.show(r, shown, true)
}

// enter adds a record of an earlier agent, and reports whether it is a current one of its
// container.
func (a *Agent) enter(r *record) (present bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c := a.containerLocked(subjectOf(r.owner))
	first := c.shared.records[0]
	// An attachment keeps the owner that it was made with, whatever its node tag: releases wrote
	// none, and a node that replaces another takes over its leases.
	firstAttachment := r.owner.Kind == ipam.OwnerCNI && first.shared.shown.State == ""
	if first.owner == (ipam.Owner{}) || first.owner == r.owner || firstAttachment {
		c.shared.records[0] = r
		return true
	}
	known := slices.ContainsFunc(c.current(), func(o *record) bool { return o.shared.network == r.shared.network || o.shared.network == "" })
	if r.owner.Kind == ipam.OwnerContainer && r.owner.Created == first.owner.Created && r.shared.network != "" && !known {
		c.shared.more++
		c.shared.records = slices.Insert(c.shared.records, c.shared.more, r)
		return true
	}
	c.shared.records = append(c.shared.records, r)
	return false
}

// Adopted returns a channel that closes when the agent has adopted what an earlier one left. From then on, the agent holds
// the program of each container that has a lease, even if containerd has not answered yet.
func (a *Agent) Adopted() <-chan struct{} { return a.adoption }

// waitAdopted waits until the agent has adopted what an earlier one left.
func (a *Agent) waitAdopted(ctx context.Context) error {
	if !chans.Wait(ctx, a.adoption) {
		return context.Cause(ctx)
	}
	return nil
}

// waitExit calls then, once, if proc exits before ctx ends.
func (a *Agent) waitExit(ctx context.Context, proc Process, then func()) {
	a.watchers.Go(func() {
		if proc.WaitExit(ctx) == nil {
			then()
		}
	})
}

// A container can delete its interface at any rate, so link repairs are limited:
// repairBurst at once, then one per repairInterval.
const (
	repairBurst    = 3
	repairInterval = 10 * time.Second
)

// reserveRepair counts a link repair and returns its delay. The caller holds the agent's lock.
func (c *container) reserveRepair(now time.Time) time.Duration {
	if c.shared.repairs == nil {
		c.shared.repairs = rate.NewLimiter(rate.Every(repairInterval), repairBurst)
	}
	return c.shared.repairs.ReserveN(now, 1).DelayFrom(now)
}

// Lost queues the container whose endpoint vanished from the kernel. That happens with every
// task that ends; otherwise a worker makes the endpoint anew.
func (a *Agent) Lost(o ipam.Owner, what string) {
	s := subjectOf(o)
	a.mu.Lock()
	c := a.containers[s]
	if c == nil || !c.isCurrent(o) {
		a.mu.Unlock()
		return
	}
	h := a.hintLocked(s)
	due := h.repair && c.shared.more > 0 // one repair serves all its links
	h.repair, h.lost = true, what
	if due {
		a.mu.Unlock()
		return
	}
	wait := c.reserveRepair(a.now())
	a.mu.Unlock()
	a.queue.addAfter(s, wait)
}

// ErrUnproven is returned when containerd cannot prove whether a container exists.
var ErrUnproven = errors.New("containerd cannot confirm whether the container exists")

// Exists asks containerd whether o is the present owner for its container. An error, which
// wraps ErrUnproven, proves nothing: containerd does not answer, or seems to have lost its
// data. An attachment without a container exists until its client deletes it.
func (a *Agent) Exists(ctx context.Context, o ipam.Owner) (bool, error) {
	if subjectOf(o).isAttachment() {
		return a.Knows(o), nil
	}
	if a.absenceDoubted() {
		return false, fmt.Errorf("%w: containerd lists no containers, or was just replaced", ErrUnproven)
	}
	c, err := a.cfg.Containers.Look(ctx, subjectOf(o).Key)
	switch {
	case errors.Is(err, events.ErrNotFound):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("%w: %w", ErrUnproven, err)
	}
	// A Docker container may have inherited the owner from an earlier run.
	return c.Created.UnixNano() == o.Created || c.Docker != nil, nil
}

// absenceDoubted reports whether containerd may have lost all its records, or has sent no
// listing yet: then a missing record proves nothing.
func (a *Agent) absenceDoubted() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.pending == nil || a.doubt.pause(a.now()) != absentPause
}
