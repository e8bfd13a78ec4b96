package agent

import "stellar.io/stellar/events"

// Paused returns the containers whose tasks containerd has paused. The result is nil if there are none.
func (a *Agent) Paused() (paused map[events.Key]bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range a.containers {
		if !c.shared.paused {
			continue
		}
		if paused == nil {
			paused = map[events.Key]bool{}
		}
		paused[c.Key] = true
	}
	return paused
}

func isPaused(t *events.Task) bool { return t != nil && t.Status == events.TaskPaused }

// notePause records whether the container's task is paused. If the container has a network, a change is signalled and
// becomes an event.
func (in *inspector) notePause(t *events.Task) {
	if stateOf(t) == taskUnknown || isPaused(t) == in.c.shared.paused {
		return
	}
	in.agent.mu.Lock()
	in.c.shared.paused = isPaused(t)
	in.agent.mu.Unlock()
	if !anyCurrent((*record).connected)(in.c) {
		return
	}
	in.agent.signal(StateChanged)
	if isPaused(t) {
		in.agent.Record("pause", in.c.Key.String(), "the task is paused")
	} else {
		in.agent.Record("resume", in.c.Key.String(), "the task is no longer paused")
	}
}
