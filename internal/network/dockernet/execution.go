package dockernet

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

const (
	// maxAttempts is how many times a conversion tries a step before it treats the step as failed; see conversion.fail.
	maxAttempts = 4
	// stepInterval is the pause after a failed step, and between two polls of dockerd or of a health check.
	stepInterval = 500 * time.Millisecond
	// healthTimeout limits how long a conversion waits for containers' dependencies to become healthy.
	healthTimeout = 2 * time.Minute
	maxConcurrent = 16
)

// execution performs the steps of one conversion.
type execution struct {
	*conversion
	daemon   daemon
	persist  func(*conversion) error
	log      *slog.Logger
	progress func(api.DockerProgress)

	attempts   map[string]int   // the number of attempts, by step.String()
	rejections map[string]error // dockerd's last error, by step.String()
	healthWait time.Duration
}

// run performs the conversion, and returns Docker's final state. It keeps retrying while dockerd is down, and fails
// only when ctx ends.
//
// A network can still be missing afterwards: Docker may remove it, and then refuse to create either the new network or
// a copy of the old one. In that case run sets replacement.stalled, so that the Keeper retries later.
func (e *execution) run(ctx context.Context) (host, error) {
	for reported := false; ; reported = true {
		h, err := e.attempt(ctx)
		if err == nil || ctx.Err() != nil {
			return h, ctx.Err()
		}
		if !reported {
			e.log.Warn("the conversion of Docker's networks is waiting for dockerd", "err", err)
			e.progress(retryNotice("dockerd does not answer"))
		}
		if !chans.Sleep(ctx, stepInterval) || !e.daemon.awaitProcess(ctx) {
			return host{}, ctx.Err()
		}
	}
}

func restartHint() string {
	return "if this lasts: " + hint.Restart("docker").Quoted() + "; " + cause.DockerRestartEffect
}

func retryNotice(reason string) api.DockerProgress {
	return api.DockerProgress{Message: "waiting to retry, because " + reason + "; " + restartHint(), IsWarning: true}
}

// awaitProcess waits until dockerd runs. It returns false if ctx ends first.
func (d daemon) awaitProcess(ctx context.Context) bool {
	for d.DaemonPID() == "" {
		if !chans.Sleep(ctx, stepInterval) {
			return false
		}
	}
	return true
}

// attempt performs steps until the conversion is complete or dockerd does not answer.
func (e *execution) attempt(ctx context.Context) (host, error) {
	e.forgetProgress()
	for {
		h, err := e.observe(ctx)
		if err != nil {
			return h, err
		}
		steps := e.next(h)
		if len(steps) == 0 {
			return h, nil
		}
		if steps[0].action == awaitHealth {
			e.awaitHealth(ctx, steps[0])
		} else if !e.failExhausted(steps, h) {
			err = e.perform(ctx, steps)
		}
		if err != nil {
			return h, err
		}
	}
}

func (e *execution) forgetProgress() {
	e.attempts, e.rejections = map[string]int{}, map[string]error{}
	for _, m := range e.Members {
		m.started = false
	}
}

// observe reads Docker's state, and updates the conversion for any new networks and containers.
func (e *execution) observe(ctx context.Context) (host, error) {
	h, err := e.daemon.observe(ctx)
	if err != nil {
		return h, err
	}
	if e.reviewNewNetworks(h) {
		e.save()
	}
	if e.lacksMembers(h) {
		if err := errors.Join(e.daemon.readInfo(ctx, &h), e.daemon.inspect(ctx, &h)); err != nil {
			return h, err
		}
		e.addMembers(h)
		e.save()
	}
	return h, nil
}

// save writes the conversion to disk. A failure is only logged, because the containers must be started again even if
// the disk is full.
func (e *execution) save() {
	if err := e.persist(e.conversion); err != nil {
		e.log.Warn("cannot save the progress of a conversion", "err", err)
	}
}

func (e *execution) awaitHealth(ctx context.Context, s step) {
	e.count(s)
	chans.Sleep(ctx, stepInterval)
	e.healthWait += stepInterval
	if e.healthWait >= healthTimeout {
		for _, m := range e.Members {
			m.AfterHealthy = nil
		}
	}
}

// count records an attempt at a step. The first attempt also produces a progress message.
func (e *execution) count(s step) {
	e.attempts[s.String()]++
	if e.attempts[s.String()] == 1 && len(e.Members) > 0 {
		e.progress(api.DockerProgress{Message: s.String()})
	}
}

// failExhausted marks the steps that have reached maxAttempts as failed, and reports whether there were any.
func (e *execution) failExhausted(steps []step, h host) (failed bool) {
	for _, s := range steps {
		if e.attempts[s.String()] < maxAttempts {
			continue
		}
		cause := errors.New("the call has no effect")
		if rejected, ok := errors.AsType[*dockerstate.StatusError](e.rejections[s.String()]); ok {
			cause = errors.New(rejected.Message)
		}
		e.log.Warn("a step of a conversion has failed", "step", s.String(), "err", cause)
		e.fail(s, h, cause)
		failed = true
	}
	if failed {
		e.forgetProgress()
		e.save()
	}
	return failed
}

// perform runs the steps concurrently. It returns an error only if dockerd does not answer.
func (e *execution) perform(ctx context.Context, steps []step) error {
	var group errgroup.Group
	group.SetLimit(maxConcurrent)
	results := make([]error, len(steps))
	for i, s := range steps {
		retry := e.attempts[s.String()] > 0
		e.count(s)
		group.Go(func() error {
			if retry {
				chans.Sleep(ctx, stepInterval)
			}
			results[i] = e.daemon.perform(ctx, s)
			if statusOf(results[i]) != 0 || errors.Is(results[i], context.DeadlineExceeded) {
				return nil
			}
			return results[i]
		})
	}
	err := group.Wait()
	for i, s := range steps {
		e.rejections[s.String()] = results[i]
		// Do not retry a step that timed out, because the other containers would stay stopped during the retries.
		if errors.Is(results[i], context.DeadlineExceeded) {
			e.attempts[s.String()] = maxAttempts
		}
		if s.action == start || s.action == stop {
			s.member.started = s.action == start && results[i] == nil
		}
	}
	return err
}
