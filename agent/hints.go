package agent

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"

	"stellar.io/stellar/events"
	"stellar.io/stellar/raftstore/holder"
)

// hint sums up the events of one container until a worker is free: however many came, one look
// follows.
type hint struct {
	pid      int       // of the newest /tasks/create, 0 for none
	created  time.Time // that event's timestamp
	received time.Time // when it arrived
	record   bool      // the record, or even the container, may have changed
	deleted  time.Time // of the newest /containers/delete, zero for none
	exited   int       // pid of the newest task whose exit was reported, 0 for none
	exit     time.Time // that event's timestamp
	replaced bool      // a recreated container waits for this container's address
	repair   bool      // take nothing for being in place
	lost     string    // what became of the endpoint's link
}

// Hint implements events.Sink. It does not block.
func (a *Agent) Hint(h events.Hint) {
	a.cfg.Metrics.events.WithLabelValues(string(h.Topic)).Inc()
	if !h.Time.IsZero() {
		a.cfg.Metrics.eventLag.Observe(h.Received.Sub(h.Time).Seconds())
	}
	if h.Topic == events.NamespaceDelete {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.addEach(func(c *container) bool { return !c.isAttachment() && c.Namespace == h.Key.Namespace })
		return
	}
	s := subject{Key: h.Key}
	a.mu.Lock()
	defer a.mu.Unlock()
	p := a.hintLocked(s)
	switch h.Topic {
	case events.TaskCreate:
		// A restored checkpoint announces pid 0: not a process. Its task is found by a look.
		p.pid, p.created, p.received = int(h.PID), h.Time, h.Received
		if p.pid != 0 && a.cfg.Hold != nil && !a.canPostpone(s, h) {
			a.cfg.Hold.Second(h.Key, p.pid, h.Time)
		}
	case events.TaskExit, events.TaskDelete:
		p.pid = 0
		if h.PID != 0 {
			p.exited, p.exit = int(h.PID), h.Time
		}
	case events.ContainerDelete:
		p.record, p.deleted = true, h.Time
		if h.Time.IsZero() {
			p.deleted = h.Received
		}
	case events.ContainerCreate, events.ContainerUpdate:
		p.record = true
	}
	a.scheduleInspection(s, h)
}

// hintLocked returns the hint for the next pass over s, to change it. The caller holds the
// agent's lock.
func (a *Agent) hintLocked(s subject) *hint {
	h := a.hints[s]
	if h == nil {
		h = &hint{}
		a.hints[s] = h
	}
	return h
}

// inOrder returns subjects sorted, so that many are queued in the same order each time.
func inOrder(list iter.Seq[subject]) []subject {
	return slices.SortedFunc(list, func(x, y subject) int {
		return cmp.Or(cmp.Compare(x.Namespace, y.Namespace), cmp.Compare(x.ID, y.ID), cmp.Compare(x.Ifname, y.Ifname))
	})
}

// Connected implements events.Sink.
func (a *Agent) Connected(up bool, err error) {
	a.mu.Lock()
	changed := a.link.connected != up || a.link.since.IsZero()
	if changed {
		a.link = linkState{connected: up, since: a.now()}
		a.doubt.unheard = true
	}
	a.link.err = err
	a.mu.Unlock()
	if !changed {
		return
	}
	a.signal(StateChanged)
	if up {
		a.cfg.Metrics.connected.Set(1)
		a.Record("containerd", "containerd", "connected")
		return
	}
	a.cfg.Metrics.connected.Set(0)
	if err != nil {
		a.Record("containerd", "containerd", "lost: "+err.Error())
	}
}

// Synced implements events.Sink. It queues each container that differs between the listing
// and its record, and each that is not as it should be.
func (a *Agent) Synced(l events.Listing) {
	leases := a.cfg.Leases.All()
	a.mu.Lock()
	a.doubt.listed(l, a.now())
	server, keep := a.doubt.keep(a.now())
	due := a.compare(l, leases)
	if a.pending == nil {
		a.pending = maps.Clone(due)
		a.settleLocked()
	}
	a.mu.Unlock()
	if keep {
		a.requests.keepServer(server, func(err error) {
			a.log.Warn("cannot save the containerd server ID", "err", err)
		})
	}
	for _, s := range inOrder(maps.Keys(due)) {
		a.queue.add(s)
	}
	a.queueDisturbed(due)
}

// compare returns the containers that a listing gives reason to look at. The caller holds the
// agent's lock.
func (a *Agent) compare(l events.Listing, leases []holder.Lease) map[subject]bool {
	due := map[subject]bool{}
	seen := make(map[subject]bool, len(l.Containers))
	for i := range l.Containers {
		s := subject{Key: l.Containers[i].Key}
		seen[s] = true
		if c := a.containers[s]; c == nil || !c.matches(&l.Containers[i]) || !c.dockerUnchanged(l.DockerRevision) {
			due[s] = true
		}
	}
	for s := range a.containers {
		if !seen[s] && !s.isAttachment() { // which only its client ends
			due[s] = true
		}
	}
	for _, h := range leases {
		s := subjectOf(h.Owner)
		if c := a.containers[s]; !s.isAttachment() && (c == nil || !c.isCurrent(h.Owner)) {
			due[s] = true
		}
	}
	return due
}

// absence returns how much longer a record, first missed at since, must stay absent.
func (a *Agent) absence(since time.Time) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.now()
	return max(0, a.doubt.pause(now)-now.Sub(since))
}

// takeHint removes and returns the hint for s, and begins a pass.
func (a *Agent) takeHint(s subject) (h hint, pass uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	h = *a.hintLocked(s)
	delete(a.hints, s)
	a.duringPass[s] = nil
	a.passes++
	return h, a.passes
}

// endPass ends a pass over s.
func (a *Agent) endPass(s subject, pass uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c := a.containers[s]; c != nil {
		c.endPass(pass)
	}
	arrived := a.duringPass[s]
	delete(a.duringPass, s)
	for _, h := range arrived {
		a.scheduleInspection(s, h)
	}
	if len(a.pending) > 0 {
		delete(a.pending, s)
		a.settleLocked()
	}
}

func (a *Agent) settleLocked() {
	if len(a.pending) == 0 {
		close(a.settled)
	}
}

// matches reports whether c, from a listing, is as it was last seen and needs no work. The caller
// holds the agent's lock.
func (c *container) matches(now *events.Container) bool {
	unsettled := slices.ContainsFunc(c.current(), func(r *record) bool { return r.shared.unsettled })
	sameRecord := c.shared.created.Equal(now.Created) && c.recordLabelsMatch(now.Labels)
	sameTask := c.shared.taskPID == livePID(now.Task) && c.shared.paused == isPaused(now.Task)
	return !unsettled && sameRecord && sameTask
}

// livePID is the init process of a task that has one, else 0.
func livePID(t *events.Task) int {
	if t == nil || stateOf(t) != taskLive {
		return 0
	}
	return int(t.PID)
}

// stateOf says what a task's status proves.
func stateOf(t *events.Task) taskState {
	switch {
	case t == nil, t.Status == events.TaskStopped:
		return taskNone
	case t.Status == events.TaskUnknown, t.PID == 0:
		return taskUnknown
	}
	return taskLive
}
