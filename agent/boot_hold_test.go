package agent

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/events"
)

// trackedHold knows which containers are armed now.
type trackedHold struct {
	fixedHold
	armed sync.Map // by events.Key
}

func (h *trackedHold) Arm(k events.Key, _ time.Duration) { h.armed.Store(k, true) }
func (h *trackedHold) Disarm(k events.Key)               { h.armed.Delete(k) }

func (h *trackedHold) has(k events.Key) bool {
	_, armed := h.armed.Load(k)
	return armed
}

// At boot, containerd restarts its containers before the agent can ask about them.
func TestLeasesArmTheHoldWithoutContainerd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t, bedSubnet)
		b.start()
		b.list()
		web, deleted, plain := b.running("web", with()), b.running("deleted", with()), b.running("plain", nil)
		b.halt()
		b.c.exit(web)
		b.c.exit(deleted)
		b.c.remove(deleted)

		hold := &trackedHold{}
		b.hold = hold
		var reachable atomic.Bool
		b.c.fail = func(events.Key) error {
			if !reachable.Load() {
				return events.ErrNotConnected
			}
			return nil
		}
		b.start()
		b.wait(time.Second)
		b.a.requeue(subject{Key: web.Key}) // A failed inspection must not disarm the container.
		b.wait(time.Second)
		if !hold.has(web.Key) || hold.has(plain.Key) {
			t.Errorf("without containerd: web is armed: %t, plain is armed: %t", hold.has(web.Key), hold.has(plain.Key))
		}

		reachable.Store(true)
		b.list()
		b.wait(time.Minute)
		if !hold.has(web.Key) || hold.has(deleted.Key) {
			t.Errorf("with containerd: web is armed: %t, deleted is armed: %t", hold.has(web.Key), hold.has(deleted.Key))
		}
		b.halt()
	})
}
