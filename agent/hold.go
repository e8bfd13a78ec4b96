package agent

import (
	"context"
	"time"

	"stellar.io/stellar/events"
)

// Hold stops the init process of an armed container before its program's first
// instruction, until Release; see package hold. No method blocks.
type Hold interface {
	// Arm is idempotent; deadline 0 is the hold's own.
	Arm(key events.Key, deadline time.Duration)
	Disarm(key events.Key)
	// Second announces pid as the container's init process, in case the hold missed its start.
	Second(key events.Key, pid int, created time.Time)
	// Release lets the process run and reports whether the hold had stopped it until now.
	Release(key events.Key, pid int) (held bool)
}

// strictHold is the hold's deadline for a strict container. It is long enough for enforce to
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

// releaseHold lets the opened process run, since its endpoint is up, and reports whether the
// hold had stopped it.
func (j *job) releaseHold() (held bool) {
	return j.cfg.Hold != nil && !j.isAttachment() && j.cfg.Hold.Release(j.Key, j.ns.PID())
}

// hold arms or disarms the container at the end of a pass. A container that cannot get its
// network does not wait for it, unless it is strict.
func (j *job) hold(ctx context.Context) {
	if j.isSidecar() {
		j.serveSidecar(ctx)
		return
	}
	named := j.nameFiles(ctx)
	if j.cfg.Hold == nil || j.isAttachment() {
		return
	}
	if !j.holdable() {
		j.cfg.Hold.Disarm(j.Key)
		return
	}
	j.arm()
	switch {
	case !named: // the hold is to catch it when the runtime is done with its root
	case j.shown.State == StateShared && j.pid != 0:
		j.cfg.Hold.Release(j.Key, j.pid) // it shares an endpoint that is up
	case j.shown.isUp() && j.proc != nil:
		j.cfg.Hold.Release(j.Key, j.proc.PID()) // a client waited, or the hold came late
	}
}

// holdable reports whether the container's program should wait.
func (j *job) holdable() bool {
	if j.shown.State == StateRejected {
		return j.strict()
	}
	return j.wish != nil && j.refused == nil && (j.asked == nil || !j.asked.Down)
}

func (j *job) arm() {
	deadline := time.Duration(0)
	if j.strict() {
		deadline = strictHold
	}
	j.cfg.Hold.Arm(j.Key, deadline)
}

// holdParked has the hold stop the opened process if it is parked and Arm came too late.
func (j *job) holdParked() {
	if j.cfg.Hold != nil && j.ns.Parked() {
		j.arm()
		j.cfg.Hold.Second(j.Key, j.ns.PID(), j.now())
	}
}
