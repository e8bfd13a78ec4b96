package compose

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/engine"
)

// ErrDependency is returned when a dependency on another machine has failed, or is not ready within --wait-timeout.
var ErrDependency = errors.New("dependency failed")

const (
	pollInterval = 500 * time.Millisecond
	// silenceGrace is how long to keep waiting when a dependency's state changes from "not ready" to unknown. It counts
	// from the last "not ready" report. An unknown state normally ends the wait, so one lost report would otherwise
	// start the dependent service too early.
	silenceGrace = 15 * time.Second
)

// AwaitDependencies enforces depends_on across machines. It blocks until the remote dependencies of the given services
// meet their conditions.
//
// A remote dependency may need one of the given services. To avoid a deadlock, AwaitDependencies starts that service
// early by calling startFirst.
func (c *Cluster) AwaitDependencies(ctx context.Context, cl *client.Client, services []string, startFirst func([]string) error) error {
	starts := c.Line.Verb != "create" && !c.Line.Switch("no-start") && !c.Line.Switch("dry-run")
	hasOtherMachines := c.Local.Split() || c.Local.ByProfiles()
	if !starts || !hasOtherMachines || c.Line.Switch("no-deps") {
		return nil
	}
	w := newWaiter(c.Env, c.Local, startFirst, func(ctx context.Context) ([]api.ServiceInstance, error) { return c.instances(ctx, cl) })
	return w.await(ctx, services)
}

// instances returns the project's containers on all machines.
func (c *Cluster) instances(ctx context.Context, cl *client.Client) ([]api.ServiceInstance, error) {
	if len(c.Local.project.Peers()) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, engine.CallTimeout)
	defer cancel()
	if c.Env.Progress.Text() == "" {
		c.Env.Progress.Set("Asking the other machines about their services")
		defer c.Env.Progress.Clear()
	}
	list, err := cl.Services(ctx, c.Plan.Project)
	return list.Items, err
}

// waiter holds the state of a command that waits for dependencies on other machines.
type waiter struct {
	env        *engine.Env
	local      *LocalServices
	startFirst func([]string) error
	list       func(context.Context) ([]api.ServiceInstance, error)

	began       time.Time
	started     []string             // the services that were passed to startFirst
	firstSeen   map[string]time.Time // when each status text, such as "db on node2 is unhealthy", first occurred
	lastPending map[string]time.Time // when each dependency was last reported as not ready yet, keyed by service
}

func newWaiter(env *engine.Env, local *LocalServices, startFirst func([]string) error, list func(context.Context) ([]api.ServiceInstance, error)) *waiter {
	return &waiter{
		env: env, local: local, startFirst: startFirst, list: list, began: time.Now(),
		firstSeen: map[string]time.Time{}, lastPending: map[string]time.Time{},
	}
}

func (w *waiter) await(ctx context.Context, services []string) error {
	defer w.env.Progress.Clear()
	for open := w.local.remoteDependencies(services); len(open) > 0; {
		instances, _ := w.list(ctx) // After an error the list is empty, so every dependency's state is unknown.
		if ctx.Err() != nil {
			return engine.ErrInterrupted
		}
		if first := w.prerequisites(open, services, instances); len(first) > 0 {
			w.started = union(w.started, first)
			if err := w.await(ctx, first); err != nil {
				return err
			}
			if err := w.startFirst(first); err != nil {
				return err
			}
			continue
		}
		var remaining []remoteDependency
		for _, dep := range open {
			settled, err := w.settle(dep, w.local.assess(dep.Dependency, instances))
			if err != nil {
				return err
			}
			if !settled {
				remaining = append(remaining, dep)
			}
		}
		open = remaining
		if len(open) > 0 && !chans.Sleep(ctx, pollInterval) {
			return engine.ErrInterrupted
		}
	}
	return nil
}

// prerequisites returns the local services that must start early to avoid a deadlock. For example, the local service
// web waits for api on another machine, and api waits for the local service db. The result is then db. Services that
// were already started are omitted.
func (w *waiter) prerequisites(open []remoteDependency, services []string, instances []api.ServiceInstance) []string {
	var needed []string
	for _, dep := range open {
		if a := w.local.assess(dep.Dependency, instances); a.outcome >= pending || a.grace > 0 {
			needed = union(needed, w.local.whole.Services([]string{dep.Service}, true))
		}
	}
	return filter(without(services, w.started), func(name string) bool { return slices.Contains(needed, name) })
}

// settle reports whether the wait for a dependency is over, and prints progress or a warning. It returns an error if a
// required dependency has failed or timed out.
func (w *waiter) settle(dep remoteDependency, a assessment) (settled bool, err error) {
	// A parse error is ignored here, because the container engine reports an invalid --wait-timeout.
	seconds, _ := strconv.Atoi(w.local.line.Value("wait-timeout"))
	timedOut := seconds > 0 && time.Since(w.began).Seconds() >= float64(seconds)
	switch result := w.withGrace(dep, a); {
	case result == met:
	case result == pending && !timedOut:
		w.env.Progress.Announce(fmt.Sprintf("Waiting to start %s: %s", dep.dependent, a))
		return false, nil
	case result == uncertain:
		w.env.Warn("starting %s without waiting for its dependency: %s", dep.dependent, a)
	case !dep.Required:
		w.env.Warn("starting %s without its optional dependency: %s", dep.dependent, a)
	default:
		return false, api.Errorf(api.CodeInternal, "service %s is not started: %w: %s", dep.dependent, ErrDependency, a).
			WithHint(fmt.Sprintf("in the project's folder on %s, see `stellar compose logs %s`; to start %s anyway, add --no-deps", a.instance.Node, a.instance.Service, dep.dependent))
	}
	return true, nil
}

// withGrace returns a.outcome, except that it returns `pending` for a grace period after a dependency fails or stops
// reporting. A brief failure or one lost report therefore does not end the wait.
func (w *waiter) withGrace(dep remoteDependency, a assessment) outcome {
	if _, seen := w.firstSeen[a.String()]; !seen {
		w.firstSeen[a.String()] = time.Now()
	}
	if a.outcome == pending {
		w.lastPending[dep.Service] = time.Now()
	}
	mayRecover := len(w.started) > 0 && a.outcome == failed && a.instance.Health == api.HealthUnhealthy
	if mayRecover {
		a.grace = startGrace
	}
	fellSilent := a.outcome == uncertain && time.Since(w.lastPending[dep.Service]) < silenceGrace
	if fellSilent || time.Since(w.firstSeen[a.String()]) < a.grace {
		return pending
	}
	return a.outcome
}
