package agent

import (
	"cmp"
	"context"
	"slices"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/netsetup"
)

const (
	// restartDelay precedes a restart, and doubles up to maxRestartDelay while the sidecar keeps ending.
	// It also lets `nerdctl rm --force` delete a container whose task it has killed.
	restartDelay    = 2 * time.Second
	maxRestartDelay = time.Minute
	// stableRun is how long a sidecar must run for the delay to start anew.
	stableRun = 10 * time.Second
	// restartTimeout bounds one restart, including the sidecar's own stop timeout.
	restartTimeout = 10 * time.Minute
)

// sidecarRestarter is an optional part of Containers.
type sidecarRestarter interface {
	RestartSidecar(ctx context.Context, r events.SidecarRestart) error
}

// restartState belongs to the container's worker.
type restartState struct {
	policy   labels.RestartPolicy
	ended    bool      // it has no live task, as of the last inspection
	failed   bool      // and its exit status is not 0
	exited   bool      // containerd still has its ended task
	pending  bool      // containerd is to restart it
	due      time.Time // of the next restart; zero: none is needed
	last     time.Time // of the previous one
	attempts int       // since the last stable run
	failures int       // restarts after an exit
}

// inspected takes containerd's latest answer.
func (s *restartState) inspected(c *events.Container) {
	s.policy, s.ended, s.failed = labels.RestartPolicyOf(c), stateOf(c.Task) == taskNone, c.ExitStatus != 0
	s.exited, s.pending = s.ended && c.Task != nil, labels.RestartedByContainerd(c)
}

// restarter applies the policy in labels.SidecarRestart. It restarts a sidecar that has ended, as after
// a reboot, and one that is left in the namespace of its owner's previous task.
type restarter struct {
	agent *Agent
	c     *container
}

// update follows a pass that has inspected the container.
func (r *restarter) update(ctx context.Context) {
	runtime, ok := r.agent.cfg.Containers.(sidecarRestarter)
	if !ok || r.c.choice.networkOf == "" {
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
	if !s.policy.Active || ownerPID == 0 || !r.endedForRestart() && !r.agent.inOtherNamespaces(pid, ownerPID) {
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
	if s.due, s.last, s.attempts = (time.Time{}), now, s.attempts+1; pid == 0 {
		s.failures++
	}
	r.start(ctx, runtime, events.SidecarRestart{
		Key: r.c.Key, PID: pid, Owner: r.c.choice.networkOf, OwnerPID: ownerPID,
		Wanted: func(c *events.Container) bool { return labels.RestartPolicyOf(c).Active },
	})
}

// endedForRestart reports whether the sidecar has ended in a way that its policy covers. A reboot leaves no
// task and no exit status; as in Docker, on-failure does not cover that.
func (r *restarter) endedForRestart() bool {
	s := r.c.restart
	return s.ended && (!s.policy.OnFailure || s.failed && (s.policy.MaxRetries == 0 || s.failures < s.policy.MaxRetries))
}

// start restarts the sidecar beside the workers, one of which has to release the new task from the hold.
func (r *restarter) start(ctx context.Context, runtime sidecarRestarter, request events.SidecarRestart) {
	r.agent.mu.Lock()
	r.c.shared.restarting = true
	r.agent.mu.Unlock()
	r.agent.log.Info("restarting sidecar", "container", request.Key, "owner", request.Owner)
	r.agent.Record("restart", request.Key.String(), "restarting in the network of "+request.Owner)
	r.agent.watchers.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, restartTimeout)
		defer cancel()
		err := runtime.RestartSidecar(ctx, request)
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

// runningTask returns the PID of a container, which may be nil, and whether it has all its endpoints.
// The caller holds the agent's lock.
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
		_ = proc.Close() // nothing is written
	}
	return ids[0] != ids[1]
}

// DetachedSidecar is a container that should be in another's network, and is not.
type DetachedSidecar struct {
	Key        events.Key
	Name       string
	Owner      string // the other container's name; "": it was removed
	Docker     bool
	RestartErr error // why the agent cannot restart it; nil: it does not try
}

// DetachedSidecars returns those that the agent is not about to repair, sorted.
func (a *Agent) DetachedSidecars() (list []DetachedSidecar) {
	type candidate struct {
		DetachedSidecar
		pid, ownerPID int
		byAgent       bool
	}
	var all []candidate
	a.mu.Lock()
	for _, c := range a.containers {
		if c.shared.networkOf == "" || c.shared.gone || c.shared.taskPID == 0 && !c.shared.hasPolicy {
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
		if s.Owner == "" || s.RestartErr != nil || !s.byAgent && a.inOtherNamespaces(s.pid, s.ownerPID) {
			list = append(list, s.DetachedSidecar)
		}
	}
	slices.SortFunc(list, func(x, y DetachedSidecar) int { return cmp.Compare(x.Key.String(), y.Key.String()) })
	return list
}
