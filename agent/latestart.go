package agent

import (
	"cmp"
	"slices"
)

// startState holds the facts that evaluateStart keeps about a container between passes.
type startState struct {
	// expected is true if this agent knew of the container's networks before the task began. It is false for a task that
	// began while no agent ran, and for a running container that was attached later.
	expected  bool
	evaluated int // the PID of the last task that was evaluated
}

// evaluateStart records whether the container's newest task has started without one of its networks. The result outlasts
// the task, because a job may fail and exit before anybody looks. isFirst is true in the container's first inspection.
func (p *pass) evaluateStart(isFirst bool) {
	start := &p.c.start
	if isFirst {
		start.expected = p.c.shared.created.After(p.agent.started)
		p.setStartedLate(false) // The last result was about an earlier container with this ID.
	}
	pid, hasExited := p.task.pid, p.task.pid == 0
	if hasExited && p.hint.exit.After(p.c.shared.created) {
		pid = p.hint.exited
	}
	if pid != 0 && pid != start.evaluated {
		late, known := p.c.startedLate(hasExited)
		if !known {
			return
		}
		start.evaluated = pid
		p.setStartedLate(late && start.expected)
	}
	if hasExited && p.inspector.fresh {
		start.expected = slices.ContainsFunc(p.c.order, (*record).attachable)
	}
}

func (p *pass) setStartedLate(late bool) {
	p.agent.mu.Lock()
	defer p.agent.mu.Unlock()
	p.c.shared.startedLate = late
}

// startedLate reports whether the task's program began before one of its endpoints was up. That is not known while a
// running task still lacks an endpoint.
func (c *container) startedLate(hasExited bool) (late, known bool) {
	for _, r := range c.order {
		switch {
		case !r.attachable() || c.nsByPath:
		case r.grade == GradeLate:
			return true, true
		case r.connected():
		case !hasExited:
			return false, false
		case !r.strict(): // A strict container is killed while it is still held.
			return true, true
		}
	}
	return false, true
}

// StartedLate returns the sorted names of the containers, running or finished, whose last task started before its
// network and names were ready.
func (a *Agent) StartedLate() (names []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range a.containers {
		if c.shared.startedLate && !c.shared.gone {
			names = append(names, cmp.Or(c.shared.name, c.ID))
		}
	}
	slices.Sort(names)
	return names
}
