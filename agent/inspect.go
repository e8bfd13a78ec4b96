package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"stellar.io/stellar/events"
	"stellar.io/stellar/netsetup"
)

// inspector reads the actual state of a container from containerd, the leases and the kernel. It returns that state as
// a facts value, which is the input for planning (see decide). An inspector updates the agent's in-memory view of the
// container and its task, but never modifies a lease or the kernel.
type inspector struct {
	agent    *Agent
	c        *container
	task     *task
	hint     hint
	clock    *stopwatch
	assigner *assigner
	hold     *startHold

	fresh    bool    // containerd has returned the container in this pass
	occupant *record // a former record whose endpoint has to leave the task's namespace
}

// inspect begins the reconciliation of a container. It queries containerd, and returns the facts about the container's
// first interface, rec. Use inspectNext for the remaining interfaces, so that containerd is queried only once.
//
// If the task is new and the container's configuration is already known, inspect skips the query to save time. It then
// queues a full inspection for later.
func (in *inspector) inspect(ctx context.Context, rec *record) (facts, error) {
	if in.hint.repair {
		for _, r := range in.c.current() {
			r.closeProc()
			r.nsid = netsetup.NSID{}
		}
	}
	if in.c.isAttachment() {
		return in.inspectAttachment(ctx, rec)
	}
	// A delete event that predates this container refers to an earlier container with the same ID.
	if d := in.hint.deleted; !d.IsZero() && d.UnixNano() > rec.owner.Created {
		in.c.deleted = true
	}
	if f, ok := in.inspectNewTask(ctx, rec); ok {
		in.agent.queue.add(in.c.subject)
		return f, nil
	}
	c, err := in.queryContainerd(ctx, rec)
	in.clock.lap("look")
	switch {
	case errors.Is(err, events.ErrNotFound):
		return in.inspectGone(ctx, rec)
	case err != nil:
		return facts{}, &inspectError{err}
	}
	in.c.absent, in.c.deleted, in.fresh = time.Time{}, false, true
	return in.inspectPresent(ctx, &c, in.agent.now())
}

// inspectNext gathers the facts about rec without querying containerd again. Call it after inspect, and pass the result
// of that call as first.
func (in *inspector) inspectNext(ctx context.Context, rec *record, first facts) (facts, error) {
	if first.containerd == answerGone {
		return in.inspectGone(ctx, rec)
	}
	return in.inspectInterface(ctx, rec)
}

// queryContainerd asks containerd about the container and its task.
//
// A client such as the CNI plugin calls the agent in the middle of creating or deleting a task, and waits for the
// answer. containerd blocks queries about the task during these operations (for two seconds in containerd 2.x), so the
// agent and the client would wait for each other. To avoid that, queryContainerd reads only the container's metadata
// while a client is waiting. If a client arrives during a full query, that query is canceled.
func (in *inspector) queryContainerd(ctx context.Context, rec *record) (events.Container, error) {
	full, cancel := context.WithCancel(ctx)
	defer cancel()
	defer in.agent.endedByClient(in.c.subject, cancel)()
	briefly := func() bool {
		// A waiting client usually means that containerd is busy with the task. The exception is a client that names
		// one PID while the task is already running with a different PID. That client cannot be creating the task, so a
		// full query is safe.
		w, waits := in.agent.waiting(in.c.subject)
		if !waits {
			return false
		}
		runsUnderOtherPID := w.pid != 0 && rec.alive() && rec.proc.PID() != w.pid
		return !runsUnderOtherPID
	}
	if !briefly() {
		c, err := in.agent.cfg.Containers.Look(full, in.c.Key)
		if full.Err() == nil || ctx.Err() != nil || !briefly() {
			return c, err
		}
	}
	return in.agent.cfg.Containers.LookRecord(ctx, in.c.Key)
}

// inspectError is returned when a query to containerd or Docker has failed. Because the container's state is unknown,
// the agent leaves its leases and interfaces alone. It still updates the routes, which needs no such query.
type inspectError struct{ err error }

func (e *inspectError) Error() string { return "inspect container: " + e.err.Error() }
func (e *inspectError) Unwrap() error { return e.err }

// inspectNewTask is the fast path of an attach. It inspects the process from a task event without querying containerd.
// It returns false if a full inspection is needed, because:
//   - the container's metadata may have changed;
//   - the event refers to an earlier container with the same ID;
//   - the event's PID may have been reused; or
//   - the namespace may contain another container's endpoint.
func (in *inspector) inspectNewTask(ctx context.Context, rec *record) (facts, bool) {
	h := in.hint
	accepted := in.c.known && rec.config != nil && rec.refused == nil
	if !accepted || in.c.nsByPath || len(in.c.former()) > 0 {
		return facts{}, false
	}
	hasTaskEvent := h.pid != 0 && h.created.UnixNano() >= rec.owner.Created
	if !hasTaskEvent || h.record || h.repair {
		return facts{}, false
	}
	if rec.alive() {
		return facts{}, false // The event refers to the attached process, or to a newer container with the same ID.
	}
	if _, leased := in.agent.cfg.Leases.Lookup(rec.owner); !leased || in.agent.moved(rec) || in.c.renamed(rec) {
		return facts{}, false
	}
	if slices.ContainsFunc(in.c.order[1:], func(r *record) bool { return r.alive() || r.refused != nil || r.wanted != r.owner }) {
		return facts{}, false
	}
	in.task.pid, in.task.state, in.task.since = h.pid, taskLive, h.created
	if in.task.openAt(h.created) != nil {
		return facts{}, false
	}
	f := facts{containerd: answerPresent, wanted: true, lease: true, task: taskLive}
	err := in.locateEndpoint(ctx, rec, &f)
	return f, err == nil && !f.foreign && f.endpoint != placeHere
}

// inspectGone gathers the facts of a container that containerd does not have.
func (in *inspector) inspectGone(ctx context.Context, rec *record) (facts, error) {
	f := facts{containerd: answerGone}
	if in.c.absent.IsZero() {
		in.c.absent = in.agent.now()
		in.agent.mu.Lock()
		in.c.shared.gone = true
		in.agent.mu.Unlock()
	}
	f.absence = in.remainingGrace(rec)
	_, f.lease = in.agent.cfg.Leases.Lookup(rec.owner)
	f.retain = f.lease && in.mustRetain(ctx, rec)
	return f, in.inspectEndpoint(ctx, rec, &f)
}

// remainingGrace returns how much longer the agent must wait before it treats a missing container as deleted. The grace
// period exists because containerd may have only just started.
func (in *inspector) remainingGrace(rec *record) time.Duration {
	if in.c.deleted || in.c.isAttachment() || in.agent.isReclaiming(rec.owner) {
		return 0
	}
	return in.agent.absence(in.c.absent)
}

// inspectFormer gathers the facts about a retired record, whose lease and endpoint await cleanup. present holds the
// facts about the container that has the same ID now.
//
// If containerd has no container with that ID, cleanup waits for the usual grace period in case the container
// reappears. Otherwise no grace period applies, because containerd's answer has shown that the record is obsolete.
func (in *inspector) inspectFormer(ctx context.Context, rec *record, present facts) (facts, error) {
	f := facts{containerd: answerGone}
	_, f.lease = in.agent.cfg.Leases.Lookup(rec.owner)
	if present.containerd == answerGone {
		f.absence = in.remainingGrace(rec)
		f.retain = f.lease && in.mustRetain(ctx, rec)
	}
	err := in.inspectEndpoint(ctx, rec, &f)
	// An endpoint normally stays while processes run in its namespace. A misplaced endpoint does not belong in that
	// namespace (see replaceRecords), so ignore the processes and let it be removed.
	f.inhabited = f.inhabited && !(rec.misplaced && present.containerd == answerPresent)
	// If the container has left the network, remove the link even though the container is still running.
	if present.containerd == answerPresent && rec.dropped {
		f.inhabited = false
	}
	return f, err
}

// inspectAttachment gathers the facts about an attachment, which is an interface without a containerd container. It
// takes the path of the network namespace from the attach request. An attachment exists until its client takes it down.
func (in *inspector) inspectAttachment(ctx context.Context, rec *record) (facts, error) {
	r, asked := in.agent.requests.get(in.c.subject)
	f := facts{containerd: answerPresent, wanted: true, task: taskNone, removed: in.agent.networkGone(rec)}
	_, f.lease = in.agent.cfg.Leases.Lookup(rec.owner)
	if !asked || r.Down {
		f.containerd = answerGone
		if rec.endpoint != nil || asked && !r.IPAMOnly {
			f.endpoint = placeOther // A failed attach may have left an endpoint behind.
		}
		return f, nil
	}
	in.assigner.applyRequest(rec, r)
	f.rejected = rec.refused != nil
	f.idle = r.idle()
	if f.idle != "" {
		return f, in.inspectEndpoint(ctx, rec, &f)
	}
	ns, err := in.agent.cfg.Network.OpenPath(r.NetNS)
	in.clock.lap("open")
	if err != nil {
		f.idle = reasonNamespace
		return f, in.inspectEndpoint(ctx, rec, &f)
	}
	in.task.ns, f.task = ns, taskLive
	if rec.endpoint != nil {
		f.endpoint = placeOther // If the endpoint is already in this namespace, the attach adopts it.
	}
	return f, nil
}

// inspectEndpoint checks whether rec has an endpoint, and whether any process still runs in the endpoint's namespace.
// It stores the answers in f.endpoint and f.inhabited. It is used when there is no task to attach.
func (in *inspector) inspectEndpoint(ctx context.Context, rec *record, f *facts) (err error) {
	if rec.endpoint == nil {
		return nil
	}
	f.endpoint = placeOther
	f.inhabited = rec.alive()
	if !f.inhabited {
		f.inhabited, err = in.agent.cfg.Network.Inhabited(ctx, rec.owner)
	}
	return err
}

// inspectPresent updates the container's records from c, and gathers the facts of the first record. seen is the time at
// which containerd returned c.
func (in *inspector) inspectPresent(ctx context.Context, c *events.Container, seen time.Time) (facts, error) {
	ids := in.agent.networkIDs(c)
	canArmEarly := in.agent.cfg.Hold != nil && !in.c.known
	if canArmEarly && (len(ids) > 0 || in.agent.seemsConnected(c) || in.agent.seemsManaged(c)) {
		in.hold.arm() // The lookups below may have to wait for dockerd or the kernel, and the program must not start meanwhile.
	}
	if err := in.agent.resolveNetworkIDs(ctx, c, ids); err != nil {
		return facts{}, &inspectError{err}
	}
	links, err := in.agent.dockerLinks(ctx, c)
	if err != nil {
		return facts{}, &inspectError{err}
	}
	withoutBridge, err := in.linksWithoutBridge(c, links)
	if err != nil {
		return facts{}, &inspectError{err}
	}
	in.c.dockerLinks = append(links, withoutBridge...)
	in.inheritLeases(ctx, c)
	in.update(c, seen)
	if slices.ContainsFunc(in.c.order, (*record).attachable) {
		// Keep the container's program from starting until its network is ready. Do so before allocating an address,
		// because the runtime could start the program at any moment.
		in.hold.arm()
	}
	in.task.pid, in.task.state, in.task.since = livePID(c.Task), stateOf(c.Task), in.c.pidSeen
	if w, _ := in.agent.waiting(in.c.subject); w.pid != 0 && in.task.state == taskNone {
		// containerd does not report the task yet, so use the PID from the client that is creating it.
		in.task.state, in.task.pid, in.task.since = taskLive, w.pid, w.since
	}
	return in.inspectInterface(ctx, in.c.order[0])
}

// inspectInterface gathers the facts of one current record. The container must exist in containerd.
func (in *inspector) inspectInterface(ctx context.Context, rec *record) (facts, error) {
	f := facts{containerd: answerPresent, path: in.c.nsByPath, task: in.task.state, wanted: rec.config != nil, rejected: rec.refused != nil, removed: in.agent.networkGone(rec)}
	lease, leased := in.agent.cfg.Leases.Lookup(rec.owner)
	f.lease, f.moved, f.down = leased, in.agent.moved(rec), rec.down()
	f.switched = f.moved && lease.Network != "" && lease.Network != rec.shared.network
	attachable := f.wanted && !f.rejected
	// A rejected container keeps an existing endpoint only until its task is replaced.
	unplaced := f.rejected && rec.endpoint != nil && !rec.watches(in.task.pid)
	if f.task != taskLive || !attachable && !unplaced {
		return f, in.inspectEndpoint(ctx, rec, &f)
	}
	err := in.task.open(in.task.since)
	switch refused, isRefused := asRejection(err); {
	case err == nil && f.rejected:
		return f, in.locateRejectedEndpoint(ctx, rec, &f)
	case err == nil:
		return f, in.locateEndpoint(ctx, rec, &f)
	case isRefused:
		rec.refused, f.rejected = cmp.Or(rec.refused, refused), true
		if rec.endpoint != nil && !rec.watches(in.task.pid) {
			f.endpoint = placeOld // The task runs in a host namespace, which never contains an endpoint.
			return f, nil
		}
	case taskGone(err):
		f.task = taskNone
	default:
		return f, err
	}
	return f, in.inspectEndpoint(ctx, rec, &f)
}

// locateRejectedEndpoint checks whether a rejected container still has its endpoint in the running task's namespace. It
// stores the answer in f.
func (in *inspector) locateRejectedEndpoint(ctx context.Context, rec *record, f *facts) error {
	defer in.task.closeNS()
	all, err := in.task.ns.Endpoints(ctx)
	if err != nil {
		return fmt.Errorf("find endpoint: %w", err)
	}
	f.endpoint = placeOld
	if slices.ContainsFunc(all, func(e netsetup.Endpoint) bool { return e.Owner == rec.owner }) {
		f.endpoint, f.inhabited = placeHere, true
	}
	return nil
}
