package agent

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/netsetup"
)

// pass is one run of a worker over one container. It takes the steps that decide plans, and
// leaves the rest to its parts. A method that concerns one interface takes its record as rec.
type pass struct {
	agent *Agent
	c     *container
	hint  hint
	clock *stopwatch
	task  *task

	inspector *inspector
	ports     *publisher
	files     *mounter
	hold      *startHold
	reporter  *reporter

	failed  bool      // the steps for an earlier record have failed in this round
	arrived []arrival // endpoints of a container with several that came up in this pass
}

// newPass begins a pass over s. The queue allows one at a time for each subject.
func (a *Agent) newPass(s subject, h hint) *pass {
	c := a.container(s)
	c.order = c.passOrder()
	clock := &stopwatch{now: a.now}
	clock.start(h)
	t := &task{agent: a, c: c, clock: clock}
	files := &mounter{agent: a, c: c, task: t, hint: h}
	hold := &startHold{agent: a, c: c, task: t, files: files}
	return &pass{
		agent: a, c: c, hint: h, clock: clock, task: t, files: files, hold: hold,
		inspector: &inspector{agent: a, c: c, task: t, hint: h, clock: clock, hold: hold, assigner: &assigner{agent: a, c: c}},
		ports:     &publisher{agent: a, c: c, clock: clock},
		reporter:  &reporter{agent: a, c: c, clock: clock},
	}
}

// work inspects a container and takes the steps that follow from the facts. It reports whether
// the queue has to retry it.
func (a *Agent) work(ctx context.Context, s subject) (failed bool) {
	hint, number := a.takeHint(s)
	defer a.endPass(s, number)
	p := a.newPass(s, hint)
	defer p.task.closeNS()
	start := a.now()
	defer func() { a.cfg.Metrics.passTime.Observe(a.now().Sub(start).Seconds()) }()
	first := p.c.order[0] // an attachment's only record
	before := first.shared.shown
	err := p.converge(ctx)
	if ctx.Err() != nil {
		return false
	}
	p.handOver(first, before)
	p.finishArrivals(ctx)
	p.enforceStrict(ctx)
	rec := p.c.representative()
	p.hold.update(ctx, rec)
	p.watchGuest(ctx, rec)
	if p.inspector.fresh {
		(&restarter{a, p.c}).update(ctx)
	}
	return err != nil
}

// errUnknown ends a pass that could not find out the facts. The queue retries it with backoff.
var errUnknown = errors.New("not known yet")

// maxRounds bounds how often one pass takes the steps for a container's records.
const maxRounds = 3

// converge inspects the container once, then takes the steps for each of its records. It goes on
// past a failure, and shows it.
func (p *pass) converge(ctx context.Context) error {
	first, err := p.inspector.inspect(ctx, p.c.order[0])
	if _, unanswered := errors.AsType[*inspectError](err); unanswered {
		return p.failAll(ctx, errors.Join(err, p.updateRoutes(ctx)))
	}
	if err != nil {
		return p.failAll(ctx, p.retryInspect(err))
	}
	formerErr := p.convergeFormer(ctx, first)
	if p.inspector.blocked() {
		return p.failAll(ctx, cmp.Or(formerErr, errUnknown)) // an attach would meet the former link
	}
	// The roles depend on which endpoints come up. They settle before a waiting client or the hold
	// lets the program start.
	for round := range maxRounds {
		complete, err := p.convergeRound(ctx, first, round == 0, formerErr)
		if !complete || p.c.shared.more == 0 || first.containerd != answerPresent || ctx.Err() != nil {
			return err
		}
		if !p.inspector.assigner.assignRoles() {
			p.reporter.explainMissingRoute()
			return err
		}
		p.failed = false
	}
	return errUnknown
}

// convergeRound takes the steps for each current record, and reports whether it got through them.
// In the first round, first are still the facts of the first record.
func (p *pass) convergeRound(ctx context.Context, first facts, firstRound bool, formerErr error) (complete bool, result error) {
	for i, rec := range p.c.order {
		f, err := first, error(nil)
		if i > 0 || !firstRound {
			p.clock.phases = nil
			f, err = p.inspector.inspectNext(ctx, rec, first)
		}
		if err == nil {
			err = p.convergeCurrent(ctx, rec, f)
		}
		if errors.Is(err, errInspectAgain) {
			return false, p.failAll(ctx, errors.Join(p.retryInspect(err), formerErr))
		}
		p.failed = p.failed || err != nil
		if errors.Is(err, errUnknown) && formerErr != nil {
			err = nil
		}
		result = errors.Join(result, p.fail(ctx, rec, errors.Join(err, formerErr)))
	}
	p.c.reinspecting = p.c.reinspecting && p.failed
	return true, result
}

// convergeCurrent takes the steps for a current record, and shows the outcome unless it fails.
func (p *pass) convergeCurrent(ctx context.Context, rec *record, f facts) error {
	rec.addPortFacts(&f)
	p.addReclaimFacts(rec, &f)
	next := decide(f)
	err := p.runPlan(ctx, rec, next)
	if errors.Is(err, errYields) { // the bind is the last step of a container without a task
		rec.yields, next, err = true, plan{state: StatePending, reason: reasonReclaimed}, nil
	}
	if !next.backoff {
		p.noteAvailability(rec, err)
	}
	if refused, ok := asRejection(err); ok {
		p.reporter.showRejected(rec, refused)
		return nil
	}
	if err != nil {
		return err
	}
	p.recordAddress(rec)
	p.reporter.showOutcome(rec, f, next)
	if next.backoff {
		return errUnknown
	}
	return nil
}

// convergeFormer takes the steps for the records of former owners. It goes on past a failure.
func (p *pass) convergeFormer(ctx context.Context, present facts) error {
	var errs []error
	for _, rec := range slices.Clone(p.c.former()) {
		keepLease := present.wanted && p.c.isWanted(rec) // the next task has this address
		if keepLease && rec.endpoint == nil {
			continue
		}
		f, err := p.inspector.inspectFormer(ctx, rec, present)
		if err == nil {
			rec.addPortFacts(&f)
			next := decide(f)
			if keepLease && !f.inhabited {
				next = plan{steps: f.takeDown()}
			}
			err = p.runPlan(ctx, rec, next)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// runPlan takes the steps of a plan, up to the first that fails.
func (p *pass) runPlan(ctx context.Context, rec *record, next plan) error {
	for _, s := range next.steps {
		if err := p.runStep(ctx, rec, s); err != nil {
			return err
		}
	}
	if next.recheck > 0 {
		p.agent.queue.addAfter(p.c.subject, next.recheck)
	}
	return nil
}

// fail shows err on the record, and returns it.
func (p *pass) fail(ctx context.Context, rec *record, err error) error {
	if err != nil && !errors.Is(err, errUnknown) && ctx.Err() == nil {
		p.reporter.showFailure(rec, err)
	}
	return err
}

// failAll is fail for all current records.
func (p *pass) failAll(ctx context.Context, err error) error {
	for _, rec := range p.c.order {
		err = p.fail(ctx, rec, err)
	}
	return err
}

// retryInspect queues the container at once if err is errInspectAgain, and returns nil. The
// second time in a row it returns err.
func (p *pass) retryInspect(err error) error {
	if !errors.Is(err, errInspectAgain) || p.c.reinspecting {
		return err
	}
	p.c.reinspecting = true
	p.agent.queue.add(p.c.subject)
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
