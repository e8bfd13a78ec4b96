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

// inspector gathers the facts for decide from containerd, the leases and the kernel. It changes
// the container's records and the pass's task, and no lease or kernel object.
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

// inspect gathers the facts of the pass's first record. For a new task of a container whose
// configuration is known, it does not query containerd, and queues a full inspection instead.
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
	// A delete from before the container's creation was about an earlier one with its id.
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

// inspectNext gathers the facts of a further record, from the answer that inspect got.
func (in *inspector) inspectNext(ctx context.Context, rec *record, first facts) (facts, error) {
	if first.containerd == answerGone {
		return in.inspectGone(ctx, rec)
	}
	return in.inspectInterface(ctx, rec)
}

// queryContainerd asks containerd about the container. While a client waits for the agent in the
// middle of the task's creation or deletion, it asks for the record alone: containerd answers
// for the task only after that (2.x: not at all for two seconds). A client that begins to
// wait cancels a call under way for the same reason.
func (in *inspector) queryContainerd(ctx context.Context, rec *record) (events.Container, error) {
	full, cancel := context.WithCancel(ctx)
	defer cancel()
	defer in.agent.endedByClient(in.c.subject, cancel)()
	briefly := func() bool {
		// No client can wait for a task's creation while another process is known to be it.
		w, waits := in.agent.waiting(in.c.subject)
		return waits && (w.pid == 0 || !rec.alive() || rec.proc.PID() == w.pid)
	}
	if !briefly() {
		c, err := in.agent.cfg.Containers.Look(full, in.c.Key)
		if full.Err() == nil || ctx.Err() != nil || !briefly() {
			return c, err
		}
	}
	return in.agent.cfg.Containers.LookRecord(ctx, in.c.Key)
}

// inspectError is returned when containerd could not be queried. The agent then changes only routes.
type inspectError struct{ err error }

func (e *inspectError) Error() string { return "inspect container: " + e.err.Error() }
func (e *inspectError) Unwrap() error { return e.err }

// inspectNewTask is the fast path of an attach: it asks only the kernel about the event's process.
// It returns false if a full inspection is needed:
//   - an event may mean that the container has changed;
//   - the event is older than the container, and so about an earlier one with its id;
//   - a later process may have the event's pid;
//   - the namespace may have another container's endpoint.
func (in *inspector) inspectNewTask(ctx context.Context, rec *record) (facts, bool) {
	h := in.hint
	if !in.c.known || rec.config == nil || rec.refused != nil || in.c.nsByPath || len(in.c.former()) > 0 ||
		h.pid == 0 || h.created.UnixNano() < rec.owner.Created || h.record || h.repair {
		return facts{}, false
	}
	if rec.alive() {
		return facts{}, false // the event is about that process, or about a later container with the id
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
	err := in.place(ctx, rec, &f)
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
	f.absence = in.absence(rec)
	_, f.lease = in.agent.cfg.Leases.Lookup(rec.owner)
	return f, in.inspectEndpoint(ctx, rec, &f)
}

// absence returns facts.absence for a record of a container that containerd does not have.
func (in *inspector) absence(rec *record) time.Duration {
	if in.c.deleted || in.c.isAttachment() || in.agent.isReclaiming(rec.owner) {
		return 0
	}
	return in.agent.absence(in.c.absent)
}

// inspectFormer gathers the facts of a former owner's record. The container's present owner, if
// there is one, proves that the former one is gone.
func (in *inspector) inspectFormer(ctx context.Context, rec *record, present facts) (facts, error) {
	f := facts{containerd: answerGone}
	if present.containerd == answerGone {
		f.absence = in.absence(rec)
	}
	_, f.lease = in.agent.cfg.Leases.Lookup(rec.owner)
	err := in.inspectEndpoint(ctx, rec, &f)
	// A namespace that was never its own belongs to the present container, if there is one.
	f.inhabited = f.inhabited && !(rec.misplaced && present.containerd == answerPresent)
	// A container keeps no link in a network that it has left, under any interface name.
	if present.containerd == answerPresent && rec.dropped {
		f.inhabited = false
	}
	return f, err
}

// inspectAttachment gathers the facts of an attachment without a container. Its client says
// whether it exists, and its request where.
func (in *inspector) inspectAttachment(ctx context.Context, rec *record) (facts, error) {
	r, asked := in.agent.requests.get(in.c.subject)
	f := facts{containerd: answerPresent, wanted: true, task: taskNone, removed: in.agent.networkGone(rec)}
	_, f.lease = in.agent.cfg.Leases.Lookup(rec.owner)
	if !asked || r.Down {
		f.containerd = answerGone
		if rec.endpoint != nil || asked && !r.IPAMOnly {
			f.endpoint = placeOther // an attach that failed may have left it
		}
		return f, nil
	}
	in.assigner.applyRequest(rec, r)
	f.rejected = rec.refused != nil
	if f.idle = r.idle(); f.idle != "" {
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
		f.endpoint = placeOther // or here: the attach finds out
	}
	return f, nil
}

// inspectEndpoint fills in where the endpoint is, for a container without a usable task.
func (in *inspector) inspectEndpoint(ctx context.Context, rec *record, f *facts) (err error) {
	if rec.endpoint == nil {
		return nil
	}
	f.endpoint = placeOther
	if f.inhabited = rec.alive(); !f.inhabited {
		f.inhabited, err = in.agent.cfg.Network.Inhabited(ctx, rec.owner)
	}
	return err
}

// inspectPresent updates the records from c, which containerd returned at seen, and gathers the
// facts of the first one.
func (in *inspector) inspectPresent(ctx context.Context, c *events.Container, seen time.Time) (facts, error) {
	if in.agent.cfg.Hold != nil && !in.c.known && in.agent.seemsConnected(c) {
		in.hold.arm() // dockerLinks may have to ask dockerd, and the program must not start meanwhile.
	}
	links, err := in.agent.dockerLinks(ctx, c)
	if err != nil {
		return facts{}, &inspectError{err}
	}
	in.c.dockerLinks = links
	in.update(c, seen)
	if in.agent.cfg.Hold != nil && slices.ContainsFunc(in.c.order, (*record).attachable) {
		in.hold.arm() // before the lease: the init may be parked any moment
	}
	in.task.pid, in.task.state, in.task.since = livePID(c.Task), stateOf(c.Task), in.c.pidSeen
	if w, _ := in.agent.waiting(in.c.subject); w.pid != 0 && in.task.state == taskNone {
		// A client waits in the middle of the task's creation.
		in.task.state, in.task.pid, in.task.since = taskLive, w.pid, w.since
	}
	return in.inspectInterface(ctx, in.c.order[0])
}

// inspectInterface gathers the facts of a current record of a container that containerd has.
func (in *inspector) inspectInterface(ctx context.Context, rec *record) (facts, error) {
	f := facts{containerd: answerPresent, path: in.c.nsByPath, task: in.task.state, wanted: rec.config != nil, rejected: rec.refused != nil, removed: in.agent.networkGone(rec)}
	lease, leased := in.agent.cfg.Leases.Lookup(rec.owner)
	f.lease, f.moved, f.down = leased, in.agent.moved(rec), rec.down()
	f.switched = f.moved && lease.Network != "" && lease.Network != rec.shared.network
	attachable := f.wanted && !f.rejected
	// A rejected container keeps its endpoint only for the task that has it.
	unplaced := f.rejected && rec.endpoint != nil && !rec.watches(in.task.pid)
	if f.task != taskLive || !attachable && !unplaced {
		return f, in.inspectEndpoint(ctx, rec, &f)
	}
	err := in.task.open(in.task.since)
	switch refused, isRefused := asRejection(err); {
	case err == nil && f.rejected:
		return f, in.placeRejected(ctx, rec, &f)
	case err == nil:
		return f, in.place(ctx, rec, &f)
	case isRefused:
		rec.refused, f.rejected = cmp.Or(rec.refused, refused), true
		if rec.endpoint != nil && !rec.watches(in.task.pid) {
			f.endpoint = placeOld // no endpoint is in a namespace of the host
			return f, nil
		}
	case taskGone(err):
		f.task = taskNone
	default:
		return f, err
	}
	return f, in.inspectEndpoint(ctx, rec, &f)
}

// placeRejected fills in whether a rejected container's endpoint is in the opened namespace.
func (in *inspector) placeRejected(ctx context.Context, rec *record, f *facts) error {
	defer in.task.closeNS()
	all, err := endpointsIn(ctx, in.task.ns)
	if err != nil {
		return fmt.Errorf("find endpoint: %w", err)
	}
	f.endpoint = placeOld
	if slices.ContainsFunc(all, func(e netsetup.Endpoint) bool { return e.Owner == rec.owner }) {
		f.endpoint, f.inhabited = placeHere, true
	}
	return nil
}
