package agent

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// job is one pass over one container, and over one of its records at a time.
type job struct {
	*Agent
	*container
	*record
	hint    hint
	clock   stopwatch
	ns      Process       // the present task's, once opened
	entered netsetup.NSID // by enterNS
	pid     int           // the present task's init process, 0 for none
	wanted  ipam.Owner    // by what the container asks for; the present one may have a task still
	fresh   bool          // containerd has returned the container's record in this pass
	// occupant is the former record whose endpoint has to leave the present task's namespace.
	occupant *record
}

func (a *Agent) job(s subject) *job {
	c := a.container(s)
	return &job{Agent: a, container: c, record: c.records[0], clock: stopwatch{now: a.now}}
}

// work looks at a container and takes the steps that follow from the facts. It reports
// whether the queue has to repeat it.
func (a *Agent) work(ctx context.Context, s subject) (failed bool) {
	hint, pass := a.takeHint(s)
	defer a.endPass(s, pass)
	j := a.job(s)
	j.hint = hint
	j.clock.start(hint)
	defer j.closeNS()
	start := a.now()
	defer func() { a.cfg.Metrics.passTime.Observe(a.now().Sub(start).Seconds()) }()
	err := j.converge(ctx)
	if ctx.Err() != nil {
		return false
	}
	if err != nil && !errors.Is(err, errUnknown) {
		j.showFailure(err)
	}
	j.enforce(ctx)
	j.hold(ctx)
	j.watchGuest(ctx)
	return err != nil
}

// errUnknown ends a pass that could not find out the facts; more passes follow, with
// growing pauses.
var errUnknown = errors.New("not known yet")

// converge looks once at the container, then takes the steps for each of its records.
func (j *job) converge(ctx context.Context) error {
	f, err := j.look(ctx)
	if err != nil {
		return j.retryLook(err)
	}
	j.lookAtPorts(&f)
	formerErr := j.convergeFormer(ctx, f)
	if j.occupant != nil && j.occupant.endpoint != nil {
		return cmp.Or(formerErr, errUnknown) // an attach would be the namespace's second link
	}
	p := decide(f)
	err = j.take(ctx, p)
	if refused, ok := asRejection(err); ok {
		j.lookingAgain = false
		j.showRejected(refused)
		return formerErr
	}
	if err != nil {
		return errors.Join(j.retryLook(err), formerErr)
	}
	j.lookingAgain = false
	j.showOutcome(f, p)
	if p.backoff && formerErr == nil {
		return errUnknown
	}
	return formerErr
}

// convergeFormer takes the steps for the records of former owners. It goes on past a failure.
func (j *job) convergeFormer(ctx context.Context, present facts) error {
	defer func(r *record) { j.record = r }(j.record)
	var errs []error
	for _, r := range slices.Clone(j.former()) {
		if present.wanted && r.owner == j.wanted && r.endpoint == nil {
			continue // the next task has this address
		}
		j.record = r
		f, err := j.lookFormer(ctx, present)
		if err == nil {
			j.lookAtPorts(&f)
			err = j.take(ctx, decide(f))
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// take takes the steps of a plan.
func (j *job) take(ctx context.Context, p plan) error {
	for _, s := range p.steps {
		if err := j.do(ctx, s); err != nil {
			return err
		}
	}
	if p.recheck > 0 {
		j.queue.addAfter(j.subject, p.recheck)
	}
	return nil
}

// retryLook queues the container at once where err is errLookAgain, and returns nil. The
// second time in a row it returns err.
func (j *job) retryLook(err error) error {
	if !errors.Is(err, errLookAgain) || j.lookingAgain {
		return err
	}
	j.lookingAgain = true
	j.queue.add(j.subject)
	return nil
}

func asRejection(err error) (*labels.RejectError, bool) {
	return errors.AsType[*labels.RejectError](err)
}

// taskGone reports whether err means that the process is not (any more) the one
// that was named.
func taskGone(err error) bool {
	return errors.Is(err, netsetup.ErrProcessGone) || errors.Is(err, netsetup.ErrPIDReused)
}
