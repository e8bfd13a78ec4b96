package agent

import (
	"time"

	"stellar.io/stellar/events"
)

// postponeFor is how long the inspection after an event waits if the event needs no action. Each inspection costs the
// agent and containerd about a millisecond, at the moment when the runtime needs the processor. A container's events come
// in quick succession, so postponed ones share a single inspection.
const postponeFor = time.Second

// canPostpone reports whether an event of the container's task needs no action. The caller holds the agent's lock.
func (a *Agent) canPostpone(s subject, h events.Hint) bool {
	c := a.containers[s]
	if c == nil || c.shared.evaluated == nil || c.shared.gone {
		return false
	}
	if pending := a.hints[s]; (pending != nil && pending.record) || a.queue.busy(s) {
		return false // The last inspection may be outdated.
	}
	// Docker changes a container's networks while its task starts, and a sidecar follows the task of its main container.
	if c.shared.docker != nil || c.shared.networkOf != "" || len(c.shared.records) != 1 {
		return false
	}
	switch h.Topic {
	case events.TaskCreate, events.TaskExit, events.TaskDelete:
		return a.isBystander(c)
	case events.TaskStart:
		return a.isBystander(c) || c.shared.records[0].isAttachedByLabel(int(h.PID))
	}
	return false
}

// isBystander reports whether nothing depends on the container's task: the container requests no network, and has no
// sidecars. The caller holds the agent's lock.
func (a *Agent) isBystander(c *container) bool {
	requestsNothing := c.shared.evaluated.config == nil && c.shared.evaluated.refused == nil
	return requestsNothing && c.shared.records[0].shared.shown.State == "" && !a.hasSidecars(c)
}

// isAttachedByLabel reports whether the task with this PID has its endpoint, and no client has requested it. A CNI client
// may add another network until the task starts. The caller holds the agent's lock.
func (r *record) isAttachedByLabel(pid int) bool {
	shown := &r.shared.shown
	return r.shared.request == nil && shown.State == StateAttached && shown.PID == pid
}

// hasSidecars reports whether any container joins the owner's network. The caller holds the agent's lock.
func (a *Agent) hasSidecars(owner *container) bool {
	for _, c := range a.containers {
		if c.isSidecarOf(owner) {
			return true
		}
	}
	return false
}
