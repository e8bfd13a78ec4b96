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
	j.record = j.representative()
	if j.isSidecar() {
		j.serveSidecar(ctx)
		return
	}
	named := j.nameFiles(ctx)
	if j.cfg.Hold == nil || j.isAttachment() {
		return
	}
	if !slices.ContainsFunc(j.order, (*record).holdable) {
		j.cfg.Hold.Disarm(j.Key)
		return
	}
	j.arm()
	switch {
	case !named: // the hold is to catch it when the runtime is done with its root
	case !j.allReady():
	case j.shown.State == StateShared && j.pid != 0:
		j.cfg.Hold.Release(j.Key, j.pid) // it shares an endpoint that is up
	case j.shown.isUp() && j.proc != nil:
		j.cfg.Hold.Release(j.Key, j.proc.PID()) // a client waited, or the hold came late
	}
}

// holdable reports whether the container's program should wait for the record's endpoint.
func (r *record) holdable() bool {
	if r.shown.State == StateRejected {
		return r.strict()
	}
	return r.attachable()
}

// connected reports whether the container's task is in the record's network.
func (r *record) connected() bool { return r.shown.isUp() || r.shown.State == StateShared }

// allReady reports whether the container's program has no endpoint left to wait for.
func (j *job) allReady() bool {
	return !slices.ContainsFunc(j.order, func(r *record) bool {
		// An endpoint that is shown as up may be an earlier task's.
		stale := j.more > 0 && r.shown.isUp() && j.pid != 0 && !r.watches(j.pid)
		return r.holdable() && (!r.connected() || stale)
	})
}

// representative returns the record for what a container has once, its name files and its hold:
// the first that is connected, else the first.
func (j *job) representative() *record {
	return slices.MinFunc(j.order, func(x, y *record) int {
		switch {
		case x.connected() == y.connected():
			return cmp.Compare(x.role.position, y.role.position)
		case x.connected():
			return -1
		}
		return 1
	})
}

// arrival is an endpoint that has come up and is not reported yet.
type arrival struct {
	record  *record
	adopted bool
	phases  []Phase
}

// finishArrivals ends the hold of a container with several networks after the last endpoint, and
// reports the endpoints: only then is their grade known.
func (j *job) finishArrivals(ctx context.Context) {
	if len(j.arrived) == 0 {
		return
	}
	j.record = j.representative()
	if j.allReady() && j.nameFiles(ctx) && j.cfg.Hold != nil && j.cfg.Hold.Release(j.Key, j.pid) {
		j.markHeld()
	}
	for _, a := range j.arrived {
		j.record = a.record
		j.reportAttached(a.adopted, a.phases)
	}
}

// markHeld grades the container's endpoints, including those that an earlier pass attached.
func (j *job) markHeld() {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, r := range j.order {
		if r.shown.isUp() && r.grade != GradeSync {
			r.grade, r.shown.Grade = GradeHeld, GradeHeld
		}
	}
}

func (j *job) arm() {
	deadline := time.Duration(0)
	if slices.ContainsFunc(j.order, (*record).strict) {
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
