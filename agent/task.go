package agent

import (
	"errors"
	"fmt"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/netsetup"
)

// task is the container's present task, as one pass has found it.
type task struct {
	agent *Agent
	c     *container
	clock *stopwatch

	pid     int // of its init process, 0 for none
	state   taskState
	since   time.Time     // a time at which that process existed
	ns      Process       // nil until opened; for an attachment, the namespace of its request
	claimed netsetup.NSID // by claimNS
}

// open opens the namespace of the task that containerd reports. The kernel overrules
// containerd: a process that has exited is not the task. Nor is one that started after before,
// unless the container's own shim is its parent: then it is a new task with the pid of the
// previous one, and the events of both were lost.
func (t *task) open(before time.Time) error {
	err := t.openAt(before)
	shims, ok := t.agent.cfg.Network.(shimChecker)
	if !ok || !errors.Is(err, netsetup.ErrPIDReused) {
		return err
	}
	now := t.agent.now() // before the check, so that openAt refuses a process that started after it
	if !shims.childOfShim(t.pid, t.c.Key) {
		return err
	}
	t.c.pidSeen = now
	return t.openAt(now)
}

// openAt opens the task's namespace, unless its process started after before.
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

// claimNS reserves the opened namespace for this container until closeNS: of two containers that
// share it, only one may make an endpoint there. It returns false if another one has the claim.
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

// closeNS closes the opened namespace and releases its claim.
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
