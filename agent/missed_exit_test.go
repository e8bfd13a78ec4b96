package agent

import (
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
)

// relist hands over a listing and waits for the passes that follow from it.
func (b *bed) relist() {
	b.list()
	b.wait(5 * time.Second)
}

// TestSamePIDWithoutEvents: a new task has the pid of the previous one and no event arrives, so
// that all listings are equal.
func TestSamePIDWithoutEvents(t *testing.T) {
	for name, inhabited := range map[string]bool{"old namespace is gone": false, "old namespace is in use": true} {
		t.Run(name, func(t *testing.T) {
			withAgent(t, func(b *bed) {
				b.k.sparePIDs = 0
				x := b.running("web", networked)
				old := x.proc
				if inhabited {
					b.k.fork(old.ns)
				}
				b.k.kill(old)
				b.relist()
				b.silently(func() {
					b.c.exit(x)
					if b.c.task(x).pid != old.pid {
						b.Fatal("the pid was not reused")
					}
					b.c.run(x)
				})
				b.relist()
				b.want(x, StateAttached)
				if b.link(x) == nil {
					b.Error("the new task has no link")
				}
				b.wantLinks(1)
			})
		})
	}
}

// TestReusedPIDAfterUnknownStatus: containerd has missed an exit, and once cannot tell the task's status.
// The process that has the pid by then is not taken for the task.
func TestReusedPIDAfterUnknownStatus(t *testing.T) {
	withAgent(t, func(b *bed) {
		b.k.sparePIDs = 0
		x := b.running("web", networked)
		b.k.kill(x.proc)
		b.wait(time.Minute)
		if b.k.fork(b.k.newNS()).pid != x.proc.pid {
			b.Fatal("the pid was not reused")
		}
		b.wait(time.Minute)
		var first sync.Once
		b.c.mu.Lock()
		b.c.change = func(c *events.Container) { first.Do(func() { c.Task = &events.Task{Status: events.TaskUnknown} }) }
		b.c.mu.Unlock()
		b.relist()
		b.relist()
		b.want(x, StateBound)
		b.wantLinks(0)
	})
}

// TestMissedExitOfRejected: containerd misses the exit of a task whose labels became invalid.
// Its link goes with the last process, although a pin keeps the namespace.
func TestMissedExitOfRejected(t *testing.T) {
	withAgent(t, func(b *bed) {
		x := b.running("web", networked, joining(b.k.newNS()))
		b.c.update(x, with(labels.MTU, "bad"))
		b.restart()
		b.want(x, StateAttached)
		b.k.kill(x.proc)
		b.relist()
		b.want(x, StateRejected)
		b.wantLinks(0)
	})
}

// TestMissedExitOfGuest: containerd misses the exit of a task that shares another's endpoint.
func TestMissedExitOfGuest(t *testing.T) {
	withAgent(t, func(b *bed) {
		host := b.running("host", networked)
		guest := b.running("guest", networked, joining(host.proc.ns))
		b.want(guest, StateShared)
		b.k.kill(guest.proc)
		b.wait(time.Second)
		b.want(guest, StatePending)
	})
}

// TestNewTaskOfRejected: the link in the namespace of an earlier task does not make a rejected
// container's new task attached.
func TestNewTaskOfRejected(t *testing.T) {
	for name, reject := range map[string]func(*bed, *fakeContainer){
		"invalid label":  func(b *bed, x *fakeContainer) { b.c.update(x, with(labels.MTU, "bad")) },
		"host namespace": func(b *bed, x *fakeContainer) { x.ns = b.k.host },
	} {
		t.Run(name, func(t *testing.T) {
			withAgent(t, func(b *bed) {
				x := b.running("web", networked)
				b.k.fork(x.proc.ns) // keeps the first namespace and its link
				reject(b, x)
				b.wait(time.Second)
				b.c.exit(x)
				b.c.task(x)
				b.wait(5 * time.Second)
				b.want(x, StateRejected)
				b.wantLinks(0)
				b.wantLeases(1)
			})
		})
	}
}
