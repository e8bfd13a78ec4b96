package agent

import (
	"testing"
	"time"

	"stellar.io/stellar/events"
)

// silently keeps the containerd of a bed from telling of what fn does.
func (b *bed) silently(fn func()) {
	b.c.mu.Lock()
	b.c.filter = func(events.Hint) int { return 0 }
	b.c.mu.Unlock()
	fn()
	b.c.mu.Lock()
	b.c.filter = nil
	b.c.mu.Unlock()
}

// TestAbsenceNeedsAListing: a containerd that has sent no listing since it was
// connected to may be one that has lost its data.
func TestAbsenceNeedsAListing(t *testing.T) {
	withAgent(t, func(b *bed) {
		b.c.create(events.Key{Namespace: "default", ID: "witness"}, nil)
		x := b.running("web", networked)
		b.list()
		b.a.Connected(false, events.ErrNotConnected)
		b.silently(func() { b.c.exit(x); b.c.remove(x) })
		b.a.Connected(true, nil)
		b.a.Hint(events.Hint{Key: x.Key, Topic: events.ContainerUpdate})
		b.wait(time.Minute)
		b.wantLeases(1)
		b.list()
		b.wait(absentPause + time.Second)
		b.wantLeases(0)
	})
}
