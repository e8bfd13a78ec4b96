package agent

import (
	"slices"
	"time"

	"stellar.io/stellar/events"
)

// postponeFor is how long the inspection after an event waits if the event needs no action. Each inspection costs the
// agent and containerd about a millisecond, at the moment when the runtime needs the processor. A container's events come
// in quick succession, so postponed ones share a single inspection.
const postponeFor = time.Second

// taskTopics are the events that the agent may postpone.
var taskTopics = []events.Topic{events.TaskCreate, events.TaskStart, events.TaskExit, events.TaskDelete}

// scheduleInspection queues the container of an event, as soon as the event requires. The caller holds the agent's lock.
//
// A running pass often does the work that a task's event asks for, because the hold and the process handle report a start
// and an exit before containerd does. The decision about such an event therefore waits until the pass has ended.
func (a *Agent) scheduleInspection(s subject, h events.Hint) {
	arrived, inPass := a.duringPass[s]
	switch {
	case inPass && slices.Contains(taskTopics, h.Topic):
		a.duringPass[s] = append(arrived, h)
	case a.canPostpone(s, h):
		a.queue.addAfter(s, postponeFor)
	case h.Topic == events.ContainerCreate, h.Topic == events.TaskCreate:
		a.queue.addUrgent(s)
	default:
		a.queue.add(s)
	}
}

// canPostpone reports whether an event of the container's task needs no action. The caller holds the agent's lock.
func (a *Agent) canPostpone(s subject, h events.Hint) bool {
	c := a.containers[s]
	if c == nil || c.shared.evaluated == nil || c.shared.gone {
		return false
	}
	_, inPass := a.duringPass[s]
	if pending := a.hints[s]; inPass || (pending != nil && pending.record) {
		return false // The last inspection may be outdated.
	}
	// Docker changes a container's networks while its task starts, and a sidecar follows the task of its main container.
	if c.shared.docker != nil || c.shared.networkOf != "" || len(c.shared.records) != 1 || a.hasSidecars(c) {
		return false
	}
	rec := c.shared.records[0]
	switch h.Topic {
	case events.TaskCreate, events.TaskStart:
		return c.isBystander() || (rec.isByLabel(StateAttached) && rec.shared.shown.PID == int(h.PID))
	case events.TaskExit, events.TaskDelete:
		return c.isBystander() || rec.isByLabel(StateBound)
	}
	return false
}

// isBystander reports whether the container requests no network. The caller holds the agent's lock.
func (c *container) isBystander() bool {
	requestsNothing := c.shared.evaluated.config == nil && c.shared.evaluated.refused == nil
	return requestsNothing && c.shared.records[0].shared.shown.State == ""
}

// isByLabel reports whether the record has this state, and no client has requested its endpoint. A CNI client may add
// another network until the task starts. The caller holds the agent's lock.
func (r *record) isByLabel(state State) bool {
	return r.shared.request == nil && r.shared.shown.State == state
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
