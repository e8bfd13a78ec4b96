package nerdctl

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/engine/compose"
)

// pollInterval is how often containers are inspected while a command waits for them.
const pollInterval = 250 * time.Millisecond

// conditionError means that a container can no longer meet a depends_on or --wait condition. The command does not roll back
// after this error.
type conditionError struct{ error }

func (e *conditionError) Unwrap() error { return e.error }

// stepFunc processes the service pending[next], whose dependencies are ready. It may process other pending services too, and
// returns all that it has processed.
type stepFunc func(ctx context.Context, pending []string, next int) (done []string, err error)

// inOrder calls step for each service, as soon as its dependencies meet their conditions.
func (d *deployment) inOrder(ctx context.Context, step stepFunc) error {
	for pending := slices.Clone(d.services); len(pending) > 0; {
		i, err := d.next(ctx, pending)
		switch {
		case err != nil:
		case i < 0:
			err = d.pause(ctx)
		default:
			var done []string
			done, err = step(ctx, pending, i)
			pending = slices.DeleteFunc(pending, func(service string) bool { return slices.Contains(done, service) })
		}
		if err == nil && d.watch != nil {
			err = d.watch.Err()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// next returns the index of a pending service that can start now, or -1.
func (d *deployment) next(ctx context.Context, pending []string) (int, error) {
	for i, service := range pending {
		if ready, err := d.ready(ctx, service, pending); ready || err != nil {
			return i, err
		}
	}
	return -1, nil
}

// ready reports whether a service's dependencies meet their conditions. It returns an error if a required dependency has failed.
func (d *deployment) ready(ctx context.Context, service string, pending []string) (bool, error) {
	dependencies := d.plan.Dependencies(service, d.services)
	if slices.ContainsFunc(dependencies, func(dep compose.Dependency) bool { return slices.Contains(pending, dep.Service) }) {
		return false, nil
	}
	ready := true
	for _, dep := range dependencies {
		skipConditions := d.createOnly || d.ignoreConditions || slices.Contains(d.followers, service)
		if skipConditions || dep.Condition == compose.Started {
			continue
		}
		met, err := d.meets(ctx, dep.Service, dep.Condition)
		if _, failed := errors.AsType[*conditionError](err); failed && !dep.Required {
			d.once("optional "+dep.Service, func() { d.env.Warn("starting %s without its optional dependency: %v", service, err) })
			continue
		}
		if err != nil {
			return false, fmt.Errorf("service %s is not started: %w", service, err)
		}
		ready = ready && met
	}
	return ready, nil
}

func (d *deployment) pause(ctx context.Context) error {
	if !chans.Sleep(ctx, pollInterval) {
		return ctx.Err()
	}
	return d.refresh(ctx)
}

// runningOrHealthy is the state that `compose up --wait` waits for. A container must be running and, if it has a health
// check, must have passed it.
const runningOrHealthy = "running_or_healthy"

// meets reports whether all containers of a service meet a condition. It returns a *conditionError if a container can no longer meet it.
func (d *deployment) meets(ctx context.Context, service, condition string) (met bool, err error) {
	met = true
	for _, k := range replicasOf(d.containers, service) {
		ok, state := false, "be healthy"
		switch {
		case condition == compose.Completed && k.HasProcess():
			state = "complete"
		case condition == compose.Completed && k.State.ExitCode == 0:
			ok = true
		case !k.HasProcess():
			err = fmt.Errorf("container %s has exited with code %d; see `stellar compose logs %s`", k.Name, k.State.ExitCode, service)
		default:
			ok, err = d.healthy(ctx, k, condition == compose.Healthy)
		}
		if ctx.Err() != nil {
			return false, ctx.Err()
		}
		if err != nil {
			return false, &conditionError{err}
		}
		met = met && ok
		if !ok {
			d.once(k.ID, func() { d.env.Say("Waiting for container %s to %s", k.Name, state) })
		}
	}
	return met, nil
}

// once calls tell, unless it was already called with this key.
func (d *deployment) once(key string, tell func()) {
	if !d.printed[key] {
		d.printed[key] = true
		tell()
	}
}

// healthy runs a container's health check if it is due, and reports whether the check has passed. If the container has
// no health check, healthy returns an error when `required` is set, and true otherwise.
func (d *deployment) healthy(ctx context.Context, k Container, required bool) (bool, error) {
	if verdict, decided := d.verdicts[k.ID]; decided {
		return verdict == nil, verdict
	}
	if d.checks[k.ID] == nil {
		d.checks[k.ID] = d.plan.Healthcheck(k, time.Now())
	}
	check := d.checks[k.ID]
	switch {
	case check == nil && required:
		return false, fmt.Errorf("container %s has no healthcheck, which service_healthy needs", k.Name)
	case check == nil || time.Now().Before(check.Next):
		return check == nil, nil
	}
	probe, cancel := context.WithTimeout(ctx, check.Timeout+execOverhead)
	defer cancel()
	_, err := d.client().Output(probe, slices.Concat([]string{"exec", k.ID}, check.Command)...)
	switch {
	case err == nil:
		d.verdicts[k.ID] = nil
	case check.Fail(time.Now()): // Omit the check's command and output, which may contain secrets.
		d.verdicts[k.ID] = fmt.Errorf("container %s is unhealthy; see `stellar compose logs %s`", k.Name, k.Service())
	}
	return err == nil, d.verdicts[k.ID]
}

// execOverhead is added to the timeout of a health check, to allow for nerdctl's startup time.
const execOverhead = time.Second

// awaitServices implements --wait. It blocks until all selected services are running or healthy, and skips one-time jobs.
func (d *deployment) awaitServices(ctx context.Context) error {
	if seconds, _ := strconv.Atoi(d.line.Value("wait-timeout")); seconds > 0 { // newDeployment has validated the flag.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(seconds)*time.Second)
		defer cancel()
	}
	waiting, err := d.services, d.refresh(ctx)
	for err == nil {
		waiting = slices.DeleteFunc(slices.Clone(waiting), func(service string) (met bool) {
			if err == nil && !d.isJob(service) {
				met, err = d.meets(ctx, service, runningOrHealthy)
			}
			return met || d.isJob(service)
		})
		if len(waiting) == 0 {
			return nil
		}
		if err == nil {
			err = d.pause(ctx)
		}
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("not ready after --wait-timeout: %s", strings.Join(waiting, ", "))
	}
	return err
}

// isJob reports whether any selected service depends on this service with service_completed_successfully.
func (d *deployment) isJob(service string) bool {
	return len(d.plan.Dependents([]string{service}, func(dependent string, dep compose.Dependency) bool {
		return dep.Condition == compose.Completed && slices.Contains(d.services, dependent)
	})) > 0
}
