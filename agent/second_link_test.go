package agent

import (
	"errors"
	"testing"
	"time"

	"stellar.io/stellar/agent/labels"
)

// failKernel makes one operation of the kernel fail until the returned function is called.
func (b *bed) failKernel(op string) (restore func()) {
	set := func(fail func(string) error) {
		b.k.mu.Lock()
		defer b.k.mu.Unlock()
		b.k.fail = fail
	}
	set(func(called string) error {
		if called == op {
			return errors.New("injected failure")
		}
		return nil
	})
	return func() { set(nil) }
}

// TestNoSecondLinkBesideFormerOwner: a task event was taken for a deleted container with the
// same id. The present container gets its link only after that container's link is removed.
func TestNoSecondLinkBesideFormerOwner(t *testing.T) {
	for _, op := range []string{"inhabited", "detach"} {
		t.Run(op+" fails", func(t *testing.T) {
			withAgent(t, func(b *bed) {
				x := b.c.create(key("web"), networked)
				b.wait(time.Second)
				b.silently(func() {
					b.c.remove(x)
					x = b.c.create(key("web"), with(labels.Ifname, "net1"))
				})
				restore := b.failKernel(op)
				b.c.task(x)
				b.wait(time.Second)
				b.want(x, StateRetrying)
				b.wantLinks(1)
				restore()
				b.wait(time.Minute)
				if e, l := b.want(x, StateAttached), b.link(x); l == nil || l.Owner != e.Owner || l.Ifname != "net1" {
					b.Errorf("shown as %+v, link %+v", e, l)
				}
				b.wantLeases(1)
			})
		})
	}
}

// TestNoSecondLinkAfterRestart: an adopted endpoint is in the namespace of an earlier task, and
// a guest has attached to the present task's namespace under another interface name.
func TestNoSecondLinkAfterRestart(t *testing.T) {
	withAgent(t, func(b *bed) {
		host := b.running("host", networked)
		b.k.fork(host.proc.ns) // keeps the first namespace and its link
		b.halt()
		b.c.exit(host)
		b.c.task(host)
		b.start()
		guest := b.running("guest", with(labels.Ifname, "net1"), joining(host.proc.ns))
		b.want(guest, StateAttached)
		b.list()
		b.wait(time.Second)
		b.want(host, StateShared)
		b.wantLinks(1)
	})
}
