package agent

import (
	"errors"
	"fmt"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/netsetup"
)

// task holds what a worker knows about a container's init process. Each reconciliation of the container starts with a
// new task value.
type task struct {
	agent *Agent
	c     *container
	clock *stopwatch

	pid     int // the PID of the init process, or 0
	state   taskState
	since   time.Time     // a time at which the init process existed
	ns      Process       // nil until opened; for an attachment, the namespace of its request
	claimed netsetup.NSID // the namespace that claimNS has reserved
}

// open opens the network namespace of the task that containerd reports. It fails if the process has exited. It also
// fails if the process started after the given time, because the PID has then been reused.
//
// As an exception, open accepts a newer process whose parent is the container's own shim. In that case the container
// restarted with the same PID, and the agent missed the events.
func (t *task) open(before time.Time) error {
	err := t.openAt(before)
	if !errors.Is(err, netsetup.ErrPIDReused) {
		return err
	}
	now := t.agent.now() // Read the clock first, so that openAt refuses a process that starts after the shim check.
	if !t.agent.cfg.Network.ChildOfShim(t.pid, t.c.Key) {
		return err
	}
	t.c.pidSeen = now
	return t.openAt(now)
}

// openAt opens the task's network namespace. It fails if the process started later than the given time.
func (t *task) openAt(before time.Time) error {
	t.closeNS()
	ns, err := t.agent.cfg.Network.OpenPID(t.pid, before)
	t.clock.lap("open")
	if errors.Is(err, netsetup.ErrHostNamespace) {
		return labels.Reject("host-network", "host network: the task runs in a namespace of the host")
	}
	if err != nil {
		return fmt.Errorf("open namespace: %w", err)
	}
	t.ns = ns
	return nil
}

// claimNS reserves the task's namespace for this container until closeNS is called. It returns false if another
// container holds the reservation. Without the reservation, two containers that share a namespace could both create an
// endpoint there.
func (t *task) claimNS() bool {
	t.agent.mu.Lock()
	defer t.agent.mu.Unlock()
	t.claimed = t.ns.ID()
	if s, taken := t.agent.attaching[t.claimed]; taken && s != t.c.subject {
		return false
	}
	t.agent.attaching[t.claimed] = t.c.subject
	return true
}

// closeNS closes the handle for the task's network namespace. If claimNS has reserved the namespace for this container,
// closeNS also ends that reservation.
func (t *task) closeNS() {
	t.agent.mu.Lock()
	if t.agent.attaching[t.claimed] == t.c.subject {
		delete(t.agent.attaching, t.claimed)
	}
	t.agent.mu.Unlock()
	if t.ns != nil {
		_ = t.ns.Close()
		t.ns = nil
	}
}
