package agent

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/netsetup"
)

// pass is one reconciliation of one container by a worker. It executes the steps that the function decide returns.
// Methods that work on a single interface take that interface's record as rec.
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
	arrived []arrival // the endpoints that came up in this pass, if the container has several networks
}

// newPass begins a pass over s. The queue never runs two passes over the same subject at once.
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

// work inspects a container and reconciles its leases and endpoints. It reports whether the queue must retry the container.
func (a *Agent) work(ctx context.Context, s subject) (failed bool) {
	hint, number := a.takeHint(s)
	defer a.endPass(s, number)
	p := a.newPass(s, hint)
	defer p.task.closeNS()
	start := a.now()
	defer func() { a.cfg.Metrics.passTime.Observe(a.now().Sub(start).Seconds()) }()
	first := p.c.order[0] // handOver concerns only attachments, which have a single record.
	before, created := first.shared.shown, p.c.shared.created
	err := p.converge(ctx)
	if ctx.Err() != nil {
		return false
	}
	p.handOver(first, before)
	p.finishArrivals(ctx)
	p.evaluateStart(!p.c.shared.created.Equal(created))
	p.enforceStrict(ctx)
	rec := p.c.representative()
	p.hold.update(ctx, rec)
	p.watchGuest(ctx, rec)
	if p.inspector.fresh {
		(&restarter{a, p.c}).update(ctx)
		p.files.storeHostname(ctx, rec)
	}
	return err != nil || p.files.timedOut
}

// errUnknown is returned when a pass cannot yet determine the container's state. The queue retries the container with backoff.
var errUnknown = errors.New("not known yet")

// maxRounds limits how many times one pass reconciles a container's records.
const maxRounds = 3

// converge inspects the container once, and then reconciles each of its interfaces. If one interface cannot be
// reconciled, converge shows the error in that interface's status and continues with the others.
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
		return p.failAll(ctx, cmp.Or(formerErr, errUnknown)) // A new endpoint would conflict with the old link.
	}
	// Reconciling can change which interface is primary, because that choice depends on which endpoints come up. Repeat
	// until the choice is stable. This must happen before the container's program starts.
	for round := range maxRounds {
		complete, err := p.convergeRound(ctx, first, round == 0, formerErr)
		primaryMayChange := complete && p.c.shared.more != 0 && first.containerd == answerPresent
		if !primaryMayChange || ctx.Err() != nil {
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

// convergeRound reconciles each of the container's requested interfaces once. It stops early, with complete set to
// false, if the container has to be inspected again.
//
// initial is the result of inspector.inspect, and describes p.c.order[0]. The first round uses these facts as they are.
// Later rounds gather them again.
func (p *pass) convergeRound(ctx context.Context, initial facts, firstRound bool, formerErr error) (complete bool, result error) {
	for i, rec := range p.c.order {
		f, err := initial, error(nil)
		if i > 0 || !firstRound {
			p.clock.phases = nil
			f, err = p.inspector.inspectNext(ctx, rec, initial)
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

// convergeCurrent plans and runs the steps that bring one interface into its requested state. It then updates the
// status that users see. A rejection becomes part of that status. Any other error is returned for the caller to report.
func (p *pass) convergeCurrent(ctx context.Context, rec *record, f facts) error {
	if err := p.confine(f); err != nil {
		return err
	}
	rec.addPortFacts(&f)
	p.addReclaimFacts(rec, &f)
	next := decide(f)
	err := p.runPlan(ctx, rec, next)
	// A stopped container can do without an address until it starts again, so show it as pending instead of failed. The
	// rest of its plan has already run, because allocating the address is the last step.
	if errors.Is(err, errAddressDeferred) {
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

// convergeFormer cleans up leases and endpoints that the container no longer needs. They are left over when the
// container leaves a network, changes an interface name, or is recreated with the same ID. convergeFormer continues
// after a failure and returns all errors.
func (p *pass) convergeFormer(ctx context.Context, present facts) error {
	var errs []error
	for _, rec := range slices.Clone(p.c.former()) {
		keepLease := present.wanted && p.c.isWanted(rec) // The container's next task will use this address.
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

// runPlan executes the steps of a plan, and stops at the first error.
func (p *pass) runPlan(ctx context.Context, rec *record, next plan) error {
	for _, s := range next.steps {
		if err := p.runStep(ctx, rec, s); err != nil {
			return err
		}
	}
	if next.retain {
		p.retain(rec)
	}
	if next.recheck > 0 {
		p.agent.queue.addAfter(p.c.subject, next.recheck)
	}
	return nil
}

// fail reports err in the state of the record's endpoint, and returns err.
func (p *pass) fail(ctx context.Context, rec *record, err error) error {
	if err != nil && !errors.Is(err, errUnknown) && ctx.Err() == nil {
		p.reporter.showFailure(rec, err)
	}
	return err
}

// failAll reports err on all current records, and returns err.
func (p *pass) failAll(ctx context.Context, err error) error {
	for _, rec := range p.c.order {
		err = p.fail(ctx, rec, err)
	}
	return err
}

// retryInspect handles errInspectAgain by queuing the container for an immediate retry and returning nil. Other errors
// are returned unchanged. A second errInspectAgain in a row is returned too, so that the queue backs off instead of
// spinning.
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

// taskGone reports whether err means that the process has exited or that its PID was reused.
func taskGone(err error) bool {
	return errors.Is(err, netsetup.ErrProcessGone) || errors.Is(err, netsetup.ErrPIDReused)
}
