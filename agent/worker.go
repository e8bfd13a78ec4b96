package agent

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"stellar.io/stellar/agent/labels"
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
	task    taskState     // of that task
	since   time.Time     // when its process is known to have existed
	fresh   bool          // containerd has returned the container's record in this pass
	failed  bool          // the steps for an earlier record have failed in this pass
	order   []*record     // the current records, as this pass takes them
	arrived []arrival     // endpoints of a container with several that came up in this pass
	// occupant is a former record whose endpoint has to leave the present task's namespace.
	occupant *record
}

func (a *Agent) job(s subject) *job {
	c := a.container(s)
	return &job{Agent: a, container: c, record: c.records[0], order: c.passOrder(), clock: stopwatch{now: a.now}}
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
	before := j.shown
	err := j.converge(ctx)
	if ctx.Err() != nil {
		return false
	}
	j.handOver(before)
	j.finishArrivals(ctx)
	j.enforce(ctx)
	j.hold(ctx)
	j.watchGuest(ctx)
	return err != nil
}

// errUnknown ends a pass that could not find out the facts; more passes follow, with
// growing pauses.
var errUnknown = errors.New("not known yet")

// converge looks once at the container, then takes the steps for each of its records. It goes on
// past a failure, and shows it.
func (j *job) converge(ctx context.Context) error {
	j.record = j.order[0]
	first, err := j.look(ctx)
	if err != nil {
		return j.failAll(ctx, j.retryLook(err))
	}
	formerErr := j.convergeFormer(ctx, first)
	if j.blocked() {
		return j.failAll(ctx, cmp.Or(formerErr, errUnknown)) // an attach would meet the former link
	}
	// The roles depend on which endpoints come up. They settle before a waiting client or the hold
	// lets the program start.
	for round := range maxRounds {
		complete, err := j.convergeRound(ctx, first, round == 0, formerErr)
		if !complete || j.more == 0 || first.containerd != answerPresent || ctx.Err() != nil {
			return err
		}
		if !j.assignRoles() {
			j.explainMissingRoute()
			return err
		}
		j.failed = false
	}
	return errUnknown
}

// maxRounds bounds how often one pass takes the steps for a container's records.
const maxRounds = 3

// convergeRound takes the steps for each current record, and reports whether it got through them.
// With current, first are still the facts of the first one.
func (j *job) convergeRound(ctx context.Context, first facts, current bool, formerErr error) (complete bool, result error) {
	for i := range j.order {
		j.record = j.order[i]
		f, err := first, error(nil)
		if i > 0 || !current {
			j.clock.phases = nil
			f, err = j.lookNext(ctx, first)
		}
		if err == nil {
			err = j.convergeCurrent(ctx, f)
		}
		if errors.Is(err, errLookAgain) {
			return false, j.failAll(ctx, errors.Join(j.retryLook(err), formerErr))
		}
		j.failed = j.failed || err != nil
		if errors.Is(err, errUnknown) && formerErr != nil {
			err = nil
		}
		result = errors.Join(result, j.fail(ctx, errors.Join(err, formerErr)))
	}
	j.lookingAgain = j.lookingAgain && j.failed
	return true, result
}

// convergeCurrent takes the steps for the job's record, and shows the outcome unless it fails.
func (j *job) convergeCurrent(ctx context.Context, f facts) error {
	j.lookAtPorts(&f)
	p := decide(f)
	err := j.take(ctx, p)
	if !p.backoff {
		j.noteAvailability(err)
	}
	if refused, ok := asRejection(err); ok {
		j.showRejected(refused)
		return nil
	}
	if err != nil {
		return err
	}
	j.showOutcome(f, p)
	if p.backoff {
		return errUnknown
	}
	return nil
}

// blocked reports whether a former link is left that has to go before anything is attached.
func (j *job) blocked() bool {
	return slices.ContainsFunc(j.former(), func(r *record) bool {
		occupies := j.occupant != nil && r.wrong && r.owner.Created == j.occupant.owner.Created
		return r.endpoint != nil && (occupies || r.dropped)
	})
}

// fail shows a failure on the job's record, and returns it.
func (j *job) fail(ctx context.Context, err error) error {
	if err != nil && !errors.Is(err, errUnknown) && ctx.Err() == nil {
		j.showFailure(err)
	}
	return err
}

// failAll is fail for all current records.
func (j *job) failAll(ctx context.Context, err error) error {
	for _, j.record = range j.order {
		err = j.fail(ctx, err)
	}
	return err
}

// convergeFormer takes the steps for the records of former owners. It goes on past a failure.
func (j *job) convergeFormer(ctx context.Context, present facts) error {
	defer func(r *record) { j.record = r }(j.record)
	var errs []error
	for _, r := range slices.Clone(j.former()) {
		keepLease := present.wanted && j.isWanted(r) // the next task has this address
		if keepLease && r.endpoint == nil {
			continue
		}
		j.record = r
		f, err := j.lookFormer(ctx, present)
		if err == nil {
			j.lookAtPorts(&f)
			p := decide(f)
			if keepLease && !f.inhabited {
				p = plan{steps: f.takeDown()}
			}
			err = j.take(ctx, p)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// isWanted reports whether a former record is the one that a current record takes over with the
// next task.
func (j *job) isWanted(former *record) bool {
	return !former.dropped && slices.ContainsFunc(j.order, func(r *record) bool { return r.wanted == former.owner })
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
