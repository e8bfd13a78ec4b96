package agent

import "time"

// State is the state of an endpoint as users see it. The zero State is a container that
// Stellar has nothing to do with.
type State string

const (
	// StatePending: the container asks for a network and has no address yet.
	StatePending State = "pending"
	// StateBound: it has an address and no running task to carry it.
	StateBound State = "bound"
	// StateAttached: its task has the interface, the address and the routes.
	StateAttached State = "attached"
	// StateProvisional: attached, and its lease is not replicated yet.
	StateProvisional State = "provisional"
	// StateShared: its task's namespace has another container's endpoint.
	StateShared State = "shared"
	// StateRetrying: the last attempt failed; the reason says why, and another one follows.
	StateRetrying State = "retrying"
	// StateRejected: it cannot be attached as it asks; the reason says why.
	StateRejected State = "rejected"
)

// answer is what containerd said of a container.
type answer uint8

const (
	answerUnknown answer = iota // an error proves nothing
	answerPresent
	answerGone // a healthy containerd says that this very record does not exist
)

// taskState is what is known of the container's init process.
type taskState uint8

const (
	taskUnknown taskState = iota // UNKNOWN, pid 0 or an error prove nothing
	taskNone                     // no task, or one that has ended
	taskLive                     // created, running or paused: its namespace exists
)

// place says where the container's endpoint is.
type place uint8

const (
	placeNone  place = iota // no endpoint
	placeHere               // in the namespace of the present task
	placeOther              // in another namespace, or unknown whether in this one
	placeOld                // made for an earlier task, whose process has ended
)

// facts is all that decide looks at: one container, at one moment.
type facts struct {
	containerd answer
	// absence is how much longer a missing record must stay so to prove that the container is
	// gone; 0: it is proven. Until then containerd may have just started.
	absence  time.Duration
	rejected bool   // the container cannot get what it asks for
	wanted   bool   // the labels ask for a network
	path     bool   // the spec names the namespace by a path, so it may be another container's
	foreign  bool   // the present task's namespace has another container's endpoint
	moved    bool   // the container asks for another address or network than its lease has
	switched bool   // moved, to another network: that does not wait for the next task
	removed  bool   // the network that the container is in does not exist any more
	down     bool   // the client that asked for the network took it down, and may ask again
	yields   bool   // it is finished, and leaves its address to other containers
	retain   bool   // its lease must outlast its record; see retention.go
	idle     string // why an attachment without a container has an address and no interface
	task     taskState
	lease    bool
	endpoint place
	// joined: the endpoint's routes may have to change. Its role or the networks have changed, or a
	// CNI client may have added a network with a default route of its own after ours.
	joined bool
	// inhabited: a process lives in the namespace that holds the endpoint.
	inhabited bool
	published bool // ports of the host may lead to the lease's address
	misses    bool // they are not, or may not be, those that the container asks for
}

// step is one thing to do, in the order of a plan.
type step uint8

const (
	stepDetach    step = iota + 1 // remove the endpoint and see it gone
	stepRelease                   // release the lease: cooling starts
	stepBind                      // get a lease
	stepAttach                    // make the endpoint in the present task's namespace
	stepForget                    // nothing is left; drop the record
	stepPublish                   // make the ports that are asked for lead to the lease's address
	stepUnpublish                 // let no port lead there
)

// plan is what to do about a container, and what it is afterwards if all goes well.
type plan struct {
	steps   []step
	state   State // "" keeps the state shown
	hide    bool  // do not show the container any more
	retain  bool  // after the steps, the lease waits for the container's next run
	reason  string
	recheck time.Duration // 0: only when something happens
	backoff bool          // the facts do not suffice: look again with growing pauses
}

const (
	// absentPause is the least time between two looks that prove a record's absence.
	absentPause = 5 * time.Second
	// doubtPause takes its place while containerd may have lost all its records.
	doubtPause = 10 * time.Minute
	// inhabitedPause is how often a namespace that outlives its task is looked at.
	inhabitedPause = time.Second
)

// decide says what to do about one container. It is pure, total and idempotent:
// facts that match the plan's outcome give a plan without steps.
func decide(f facts) plan {
	switch {
	case f.containerd == answerUnknown:
		return plan{}
	case f.containerd == answerGone:
		return decideGone(f)
	case f.removed && (f.lease || f.endpoint != placeNone):
		return decideRemoved(f)
	case f.rejected:
		return decideRejected(f)
	case !f.wanted:
		return leave(f)
	}
	return decideWanted(f)
}

// decideGone: the record does not exist. Its address stays while its link may
// carry it: containerd can delete a record while the task runs.
func decideGone(f facts) plan {
	mayDetach := f.absence == 0 && !f.inhabited
	if f.retain && (f.endpoint == placeNone || mayDetach) {
		return plan{steps: f.takeDown(), hide: true, retain: true, recheck: retainedInterval}
	}
	switch {
	case f.endpoint != placeNone && f.inhabited:
		return plan{state: StateAttached, reason: "the container was deleted, but its network namespace is still in use", recheck: inhabitedPause}
	case f.absence > 0 && (f.lease || f.endpoint != placeNone):
		return plan{recheck: f.absence}
	}
	return leave(f)
}

// leave removes the endpoint and releases the lease.
func leave(f facts) plan {
	p := plan{steps: f.giveBack(), hide: true}
	if f.containerd == answerGone {
		p.steps = append(p.steps, stepForget)
	}
	return p
}

// takeDown closes the ports before it removes the link, which they would lead to.
func (f facts) takeDown() (steps []step) {
	if f.published {
		steps = append(steps, stepUnpublish)
	}
	if f.endpoint != placeNone {
		steps = append(steps, stepDetach)
	}
	return steps
}

// giveBack removes the link first: until then no other container may get its address.
func (f facts) giveBack() (steps []step) {
	steps = f.takeDown()
	if f.lease {
		steps = append(steps, stepRelease)
	}
	return steps
}

// decideRejected leaves a container that already runs with a network alone. Its endpoint goes
// with its namespace, and its lease stays.
func decideRejected(f facts) plan {
	switch {
	case f.endpoint == placeNone, !f.inhabited && f.task != taskUnknown:
		return plan{steps: f.takeDown(), state: StateRejected}
	}
	p := plan{state: StateAttached}
	if f.task == taskNone {
		p.recheck = inhabitedPause
	}
	return p
}

// reasonRemoved is shown until the next look says what becomes of the container.
const reasonRemoved = "its network was removed"

// decideRemoved takes a container out of a network that does not exist any more, running or
// not: the address may be another network's next.
func decideRemoved(f facts) plan {
	return plan{steps: f.giveBack(), state: StatePending, reason: reasonRemoved, recheck: time.Millisecond}
}

// reasonDown is shown for an endpoint that its CNI client has taken down.
const reasonDown = "detached by its CNI client"

func decideWanted(f facts) plan {
	if f.yields {
		return plan{steps: f.giveBack(), state: StatePending, reason: reasonReclaimed}
	}
	if f.down {
		return plan{steps: f.takeDown(), state: StateBound, reason: reasonDown}
	}
	switch f.task {
	case taskUnknown:
		return plan{backoff: true}
	case taskNone:
		return decideIdle(f)
	}
	switch {
	case !f.foreign && f.lease && f.moved && f.endpoint != placeNone && (f.switched || f.endpoint == placeOld):
		steps := f.takeDown()
		f.misses, f.published = f.misses || f.published, false
		return plan{steps: f.attachAnew(steps), state: StateAttached}
	case f.endpoint == placeHere && f.joined:
		return plan{steps: append(f.publish(), stepAttach), state: StateAttached} // which changes routes at most
	case f.endpoint == placeHere:
		return plan{steps: f.publish(), state: StateAttached}
	case f.foreign:
		// A container that normally has its own namespace keeps its lease for its next task;
		// one that joins a namespace by path needs none.
		f.lease = f.lease && f.path
		return plan{steps: f.giveBack(), state: StateShared}
	case !f.lease, f.endpoint == placeNone:
		return plan{steps: f.attachAnew(nil), state: StateAttached}
	}
	// The attach replaces an endpoint in another namespace, or finds it in this one. Until then
	// its address does not change.
	return plan{steps: append(f.publish(), stepAttach), state: StateAttached}
}

// publish comes before the attach: the container's program can be reached from its start, and
// a conflict keeps it from starting.
func (f facts) publish() []step {
	if f.misses && f.lease {
		return []step{stepPublish}
	}
	return nil
}

// attachAnew gets a lease where that is due, and the endpoint.
func (f facts) attachAnew(steps []step) []step {
	bind := f.rebind()
	f.misses, f.lease = f.misses || f.published && len(bind) > 0, true
	return append(append(append(steps, bind...), f.publish()...), stepAttach)
}

// decideIdle: no task runs. The address stays bound, and the link goes with its namespace
// unless other processes use that.
func decideIdle(f facts) plan {
	if f.endpoint != placeNone && f.inhabited {
		return plan{state: StateAttached, reason: "the task has exited, but its network namespace is still in use", recheck: inhabitedPause}
	}
	p := plan{steps: f.takeDown(), state: StateBound, reason: f.idle}
	f.published = false
	if f.path && !f.lease {
		// Whose namespace it will join shows when its task is there.
		p.state = StatePending
		return p
	}
	p.steps = append(p.steps, f.rebind()...)
	return p
}

// rebind gets a lease, or exchanges it where the labels now ask for another address.
func (f facts) rebind() []step {
	switch {
	case !f.lease:
		return []step{stepBind}
	case f.moved && f.published:
		return []step{stepUnpublish, stepRelease, stepBind}
	case f.moved:
		return []step{stepRelease, stepBind}
	}
	return nil
}
