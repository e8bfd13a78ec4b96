package agent

import (
	"cmp"
	"context"
	"slices"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
	"stellar.io/stellar/netsetup"
)

const (
	// restartDelay is the wait before a restart. It doubles up to maxRestartDelay while the sidecar keeps exiting. The
	// wait also gives `nerdctl rm --force` time to delete a container after killing its task.
	restartDelay    = 2 * time.Second
	maxRestartDelay = time.Minute
	// stableRun is how long a sidecar must run before its restart delay is reset.
	stableRun = 10 * time.Second
	// restartTimeout bounds one restart, including the sidecar's own stop timeout.
	restartTimeout = 10 * time.Minute
)

// restartState tracks a container's exits and restarts. Only the container's worker accesses it.
type restartState struct {
	policy   labels.RestartPolicy
	ended    bool      // the container had no live task at the last inspection
	failed   bool      // the task's exit status is not 0
	exited   bool      // the task has exited, but containerd has not deleted it
	pending  bool      // containerd will restart the container
	due      time.Time // the time of the next restart, or zero if no restart is needed
	last     time.Time // the time of the previous restart
	attempts int       // the number of restarts since the last stable run
	failures int       // the number of restarts that followed an exit

	seen bool // the container has been inspected
	// suspended means that the container's restart policy was suspended when the agent first saw the container. The command
	// that suspended it has probably been killed. A later suspension belongs to a running command, and is left alone.
	suspended bool
}

// inspected updates the state from containerd's latest description of the container.
func (s *restartState) inspected(c *events.Container) {
	s.policy, s.ended, s.failed = labels.RestartPolicyOf(c), stateOf(c.Task) == taskNone, c.ExitStatus != 0
	s.exited, s.pending = s.ended && c.Task != nil, labels.RestartedByContainerd(c)
	if !s.seen {
		s.seen, s.suspended = true, c.Labels[nerdctlstate.SuspendedRestart] != ""
	}
}

// restarter applies the policy in labels.SidecarRestart. It restarts a sidecar that has stopped, for example at a
// reboot. It also restarts a sidecar that was left in an old network namespace when the main container restarted.
type restarter struct {
	agent *Agent
	c     *container
}

// update schedules or starts a restart if the sidecar needs it. It runs after each pass that has inspected the container.
func (r *restarter) update(ctx context.Context) {
	r.restorePolicy(ctx)
	if r.c.choice.networkOf == "" {
		return
	}
	s, now := &r.c.restart, r.agent.now()
	r.agent.mu.Lock()
	ownerPID, ownerReady := r.agent.networkOwner(r.c).runningTask()
	busy := r.c.shared.restarting
	r.agent.mu.Unlock()
	if busy {
		return
	}
	pid := r.c.shared.taskPID
	mayRestart := s.policy.Active && ownerPID != 0
	needsRestart := mayRestart && (r.endedForRestart() || r.agent.inOtherNamespaces(pid, ownerPID))
	if !needsRestart {
		s.due = time.Time{}
		r.finish(nil)
		return
	}
	if s.due.IsZero() {
		if now.Sub(s.last) > stableRun {
			s.attempts = 0
		}
		s.due = now.Add(backoff.Delay(s.attempts, restartDelay, maxRestartDelay))
	}
	if !ownerReady || now.Before(s.due) {
		r.agent.queue.addAfter(r.c.subject, max(s.due.Sub(now), restartDelay/4))
		return
	}
	s.due, s.last, s.attempts = time.Time{}, now, s.attempts+1
	if pid == 0 {
		s.failures++
	}
	r.start(ctx, events.SidecarRestart{
		Key: r.c.Key, PID: pid, Owner: r.c.choice.networkOf, OwnerPID: ownerPID,
		Wanted: func(c *events.Container) bool { return labels.RestartPolicyOf(c).Active },
	})
}

// restorePolicy restores a restart policy that a killed command has left suspended, and retries after a failure.
func (r *restarter) restorePolicy(ctx context.Context) {
	if !r.c.restart.suspended {
		return
	}
	if err := r.agent.cfg.Containers.RestoreRestartPolicy(ctx, r.c.Key); err != nil {
		r.agent.log.Warn("cannot restore restart policy, will retry", "container", r.c.Key, "err", err)
		r.agent.queue.addAfter(r.c.subject, maxRestartDelay)
		return
	}
	r.c.restart.suspended = false
	r.agent.log.Info("restart policy restored", "container", r.c.Key)
}

// endedForRestart reports whether the sidecar has stopped and its policy requires a restart. The policy on-failure does
// not apply after a reboot, because the exit status is lost. Docker behaves the same way.
func (r *restarter) endedForRestart() bool {
	s := r.c.restart
	if !s.policy.OnFailure {
		return s.ended
	}
	hasRetriesLeft := s.policy.MaxRetries == 0 || s.failures < s.policy.MaxRetries
	return s.ended && s.failed && hasRetriesLeft
}

// start launches a goroutine that restarts the sidecar.
//
// The new task is paused until a worker has reconciled the sidecar. Only one worker handles a container at a time, so a
// worker that ran the restart itself would block the reconciliation that the task is waiting for.
func (r *restarter) start(ctx context.Context, request events.SidecarRestart) {
	r.agent.mu.Lock()
	r.c.shared.restarting = true
	r.agent.mu.Unlock()
	r.agent.log.Info("restarting sidecar", "container", request.Key, "owner", request.Owner)
	r.agent.Record("restart", request.Key.String(), "restarting in the network of "+request.Owner)
	r.agent.watchers.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, restartTimeout)
		defer cancel()
		err := r.agent.cfg.Containers.RestartSidecar(ctx, request)
		if err != nil && ctx.Err() == nil {
			r.agent.log.Warn("cannot restart sidecar, will retry", "container", request.Key, "err", err)
		}
		r.finish(err)
		r.agent.queue.add(subject{Key: request.Key})
	})
}

func (r *restarter) finish(err error) {
	r.agent.mu.Lock()
	defer r.agent.mu.Unlock()
	r.c.shared.restarting, r.c.shared.restartErr = false, err
}

// runningTask returns the container's PID, and reports whether all its endpoints are up. c may be nil. The caller holds
// the agent's lock.
func (c *container) runningTask() (pid int, connected bool) {
	if c == nil {
		return 0, false
	}
	return c.shared.taskPID, !slices.ContainsFunc(c.current(), func(r *record) bool {
		return r.shared.shown.State != "" && (!r.connected() || r.shared.shown.PID != c.shared.taskPID)
	})
}

// inOtherNamespaces reports whether two processes are known to have different network namespaces.
func (a *Agent) inOtherNamespaces(pid, other int) bool {
	var ids []netsetup.NSID
	for _, pid := range []int{pid, other} {
		if pid == 0 {
			return false
		}
		proc, err := a.cfg.Network.OpenPID(pid, a.now())
		if err != nil {
			return false
		}
		ids = append(ids, proc.ID())
		_ = proc.Close() // The handle is read-only, so Close cannot lose data.
	}
	return ids[0] != ids[1]
}

// DetachedSidecar is a container that is configured to share another container's network namespace, but is no longer in
// that namespace.
type DetachedSidecar struct {
	Key        events.Key
	Name       string
	Owner      string // the other container's name, or "" if that container was removed
	Docker     bool
	RestartErr error // the error of the agent's last attempt to restart the sidecar, if any
}

// DetachedSidecars returns the detached sidecars that the agent cannot repair by itself, sorted by key.
func (a *Agent) DetachedSidecars() (list []DetachedSidecar) {
	type candidate struct {
		DetachedSidecar
		pid, ownerPID int
		byAgent       bool
	}
	var all []candidate
	a.mu.Lock()
	for _, c := range a.containers {
		staysStopped := c.shared.taskPID == 0 && !c.shared.hasPolicy
		if c.shared.networkOf == "" || c.shared.gone || staysStopped {
			continue
		}
		s := candidate{DetachedSidecar{Key: c.Key, Name: cmp.Or(c.shared.name, c.ID), Docker: c.shared.docker != nil, RestartErr: c.shared.restartErr}, c.shared.taskPID, 0, c.shared.byAgent}
		if owner := a.networkOwner(c); owner != nil && !owner.shared.gone {
			s.Owner, s.ownerPID = cmp.Or(owner.shared.name, owner.ID), owner.shared.taskPID
		}
		all = append(all, s)
	}
	a.mu.Unlock()
	for _, s := range all {
		cannotRestart := s.Owner == "" || s.RestartErr != nil
		if cannotRestart || !s.byAgent && a.inOtherNamespaces(s.pid, s.ownerPID) {
			list = append(list, s.DetachedSidecar)
		}
	}
	slices.SortFunc(list, func(x, y DetachedSidecar) int { return cmp.Compare(x.Key.String(), y.Key.String()) })
	return list
}
