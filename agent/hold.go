package agent

import (
	"cmp"
	"context"
	"slices"
	"time"

	"stellar.io/stellar/events"
)

// Hold stops the init process of an armed container before its program's first
// instruction, until Release; see package hold. No method blocks.
type Hold interface {
	// Arm is idempotent. A hold lasts for the default deadline, or for any longer deadline that Arm names meanwhile.
	Arm(key events.Key, deadline time.Duration)
	Disarm(key events.Key)
	// Second announces pid as the container's init process, in case the hold missed its start.
	Second(key events.Key, pid int, created time.Time)
	// Release lets the process run and reports whether the hold had stopped it until now.
	Release(key events.Key, pid int) (held bool)
}

// strictHold is the hold's deadline for a strict container. It is long enough for enforceStrict to
// end the task first, after a pass that may have to wait for the kernel or containerd.
const strictHold = time.Minute

// Held tells the agent that the hold has stopped a container's init process, usually before
// containerd announces it. It does not block.
func (a *Agent) Held(key events.Key, pid int, at time.Time) {
	s := subject{Key: key}
	a.mu.Lock()
	if h := a.hintLocked(s); h.pid == 0 {
		h.pid, h.created, h.received = pid, at, at
	}
	a.mu.Unlock()
	a.queue.addUrgent(s)
}

// startHold decides when the Hold keeps the container's program from starting.
type startHold struct {
	agent *Agent
	c     *container
	task  *task
	files *mounter
}

// releaseOpened lets the opened process run, since its endpoint is up, and reports whether the
// hold had stopped it.
func (h *startHold) releaseOpened() (held bool) {
	return h.agent.cfg.Hold != nil && !h.c.isAttachment() && h.agent.cfg.Hold.Release(h.c.Key, h.task.ns.PID())
}

// update arms or disarms the container at the end of a pass. A container that cannot get its
// network does not wait for it, unless it is strict.
func (h *startHold) update(ctx context.Context, rec *record) {
	if h.files.isSidecar(rec) {
		h.serveSidecar(ctx)
		return
	}
	named := h.files.mountCurrent(ctx, rec)
	if h.agent.cfg.Hold == nil || h.c.isAttachment() {
		return
	}
	if neverInspected := !h.c.known && h.c.absent.IsZero(); neverInspected {
		return // Only an answer of containerd can show that the container needs no hold.
	}
	if !slices.ContainsFunc(h.c.order, (*record).holdable) {
		h.agent.cfg.Hold.Disarm(h.c.Key)
		return
	}
	h.arm()
	switch {
	case !named: // the hold is to catch it when the runtime is done with its root
	case !h.allReady():
	case rec.shared.shown.State == StateShared && h.task.pid != 0:
		h.agent.cfg.Hold.Release(h.c.Key, h.task.pid) // it shares an endpoint that is up
	case rec.shared.shown.isUp() && rec.proc != nil:
		h.agent.cfg.Hold.Release(h.c.Key, rec.proc.PID()) // a client waited, or the hold came late
	}
}

// holdable reports whether the container's program should wait for the record's endpoint.
func (r *record) holdable() bool {
	if r.shared.shown.State == StateRejected {
		return r.strict()
	}
	return r.attachable()
}

// connected reports whether the container's task is in the record's network.
func (r *record) connected() bool {
	return r.shared.shown.isUp() || r.shared.shown.State == StateShared
}

// allReady reports whether the container's program has no endpoint left to wait for.
func (h *startHold) allReady() bool {
	return !slices.ContainsFunc(h.c.order, func(r *record) bool {
		// An endpoint that is shown as up may be an earlier task's.
		stale := h.c.shared.more > 0 && r.shared.shown.isUp() && h.task.pid != 0 && !r.watches(h.task.pid)
		return r.holdable() && (!r.connected() || stale)
	})
}

// representative returns the record for what a container has once, its name files and its hold:
// the first that is connected, else the first.
func (c *container) representative() *record {
	return slices.MinFunc(c.order, func(x, y *record) int {
		switch {
		case x.connected() == y.connected():
			return cmp.Compare(x.role.position, y.role.position)
		case x.connected():
			return -1
		}
		return 1
	})
}

func (h *startHold) arm() { h.armFor(0) }

// armFor arms the container with at least the given deadline.
func (h *startHold) armFor(deadline time.Duration) {
	if h.agent.cfg.Hold == nil || h.c.isAttachment() {
		return
	}
	if slices.ContainsFunc(h.c.order, (*record).strict) {
		deadline = strictHold
	}
	h.agent.cfg.Hold.Arm(h.c.Key, deadline)
}

// catchParked has the hold stop the opened process if it is parked and Arm came too late.
func (h *startHold) catchParked() {
	if h.agent.cfg.Hold != nil && h.task.ns.Parked() {
		h.arm()
		h.agent.cfg.Hold.Second(h.c.Key, h.task.ns.PID(), h.agent.now())
	}
}

// serveSidecar mounts the sidecar's files, and holds its program until then.
func (h *startHold) serveSidecar(ctx context.Context) {
	files := h.files.sharedFiles()
	if h.agent.cfg.Hold != nil {
		if files == nil || !h.c.absent.IsZero() {
			h.agent.cfg.Hold.Disarm(h.c.Key)
		} else {
			h.arm()
		}
	}
	if files == nil {
		h.files.withdraw(ctx, h.files.sharedWithdrawal())
	}
	if files == nil || h.task.pid == 0 {
		return
	}
	// After a restart of the other container, the sidecar is in a namespace without an endpoint.
	if h.task.open(h.c.pidSeen) == nil && h.task.ns.ID() == files.ns && !h.files.mount(ctx, h.task.ns, files.Named) {
		return
	}
	if h.agent.cfg.Hold != nil {
		h.agent.cfg.Hold.Release(h.c.Key, h.task.pid)
	}
}
