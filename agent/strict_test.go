package agent

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
)

// TestStrict: a strict container does not stay running without its network, and
// any other does.
func TestStrict(t *testing.T) {
	t.Parallel()
	withAgent(t, func(b *bed) {
		taken := b.running("holder", with(labels.IP, "172.16.0.50"))
		b.want(taken, StateAttached)
		for id, asked := range map[string]map[string]string{
			"taken":     with(labels.Strict, "true", labels.IP, "172.16.0.50"),
			"malformed": with(labels.Strict, "true", labels.MTU, "x"),
		} {
			x := b.c.create(key(id), asked)
			b.c.task(x)
			b.wait(time.Second)
			e := b.want(x, StateRejected)
			if x.proc != nil {
				t.Errorf("%s still runs: %s", x.Key, e.Reason)
			}
			if !strings.Contains(b.told(x), "kill") {
				t.Errorf("nothing was told of the end of %s", x.Key)
			}
		}
		fine := b.running("fine", with(labels.Strict, "true"))
		b.want(fine, StateAttached)
		loose := b.running("loose", with(labels.IP, "172.16.0.50"))
		b.want(loose, StateRejected)
		b.wait(time.Minute)
		if fine.proc == nil || loose.proc == nil {
			t.Error("a container was killed that has its network, or is not strict")
		}
	})
}

// TestStrictPatience: a network that is late by less than the patience is no
// reason to kill.
func TestStrictPatience(t *testing.T) {
	t.Parallel()
	withAgent(t, func(b *bed) {
		until := time.Now().Add(1500 * time.Millisecond)
		b.c.fail = func(events.Key) error {
			if time.Now().Before(until) {
				return errors.New("containerd is busy")
			}
			return nil
		}
		x := b.c.create(key("late"), with(labels.Strict, "true"))
		b.c.task(x)
		b.c.run(x)
		b.wait(10 * time.Second)
		b.want(x, StateAttached)
		if x.proc == nil {
			t.Error("killed although its network came in time")
		}
	})
}

// TestStrictKillNeedsALook: the agent kills by the labels that containerd reports now, not by
// those from before a failed look.
func TestStrictKillNeedsALook(t *testing.T) {
	t.Parallel()
	withAgent(t, func(b *bed) {
		failLooks := func(fail func(events.Key) error) {
			b.c.mu.Lock()
			defer b.c.mu.Unlock()
			b.c.fail = fail
		}
		b.failKernel("attach")
		strict, relaxed := b.c.create(key("strict"), with(labels.Strict, "true")), b.c.create(key("relaxed"), with(labels.Strict, "true"))
		b.c.task(strict)
		b.c.task(relaxed)
		b.wait(strictTimeout / 2)
		failLooks(func(events.Key) error { return events.ErrNotConnected })
		b.c.update(relaxed, networked)
		b.wait(time.Minute)
		failLooks(nil)
		b.wait(strictTimeout)
		if strict.proc != nil || relaxed.proc == nil {
			b.Errorf("killed: the strict container %t, the other %t", strict.proc == nil, relaxed.proc == nil)
		}
	})
}

// heldUntil is a hold that knows when it lets go by itself, and what was released before.
type heldUntil struct {
	mu       sync.Mutex // guards the maps
	armed    map[events.Key]time.Time
	deadline map[events.Key]time.Duration
	inTime   map[events.Key]bool
}

func newHeldUntil() *heldUntil {
	return &heldUntil{armed: map[events.Key]time.Time{}, deadline: map[events.Key]time.Duration{}, inTime: map[events.Key]bool{}}
}

func (h *heldUntil) Arm(k events.Key, d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, armed := h.armed[k]; !armed {
		h.armed[k] = time.Now()
	}
	h.deadline[k] = max(h.deadline[k], d, 2*time.Second)
}

func (h *heldUntil) Disarm(events.Key)                 {}
func (h *heldUntil) Second(events.Key, int, time.Time) {}

func (h *heldUntil) Release(k events.Key, _ int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.inTime[k] = h.inTime[k] || time.Since(h.armed[k]) < h.deadline[k]
	return h.inTime[k]
}

// TestStrictSlowKernel: a strict program is held as long as a slow kernel needs for its
// network, one that is not strict only so long.
func TestStrictSlowKernel(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHeldUntil()
		b := newBed(t, bedSubnet)
		b.hold = h
		b.start()
		b.list()
		b.k.mu.Lock()
		b.k.fail = func(op string) error {
			if op == "attach" {
				time.Sleep(5 * time.Second)
			}
			return nil
		}
		b.k.mu.Unlock()
		strict, loose := b.running("strict", with(labels.Strict, "true")), b.running("loose", with())
		b.wait(20 * time.Second)
		for x, want := range map[*fakeContainer]bool{strict: true, loose: false} {
			b.want(x, StateAttached)
			if x.proc == nil || h.inTime[x.Key] != want {
				t.Errorf("%s: its network came before its program: %t, want %t; process %v", x.Key, h.inTime[x.Key], want, x.proc)
			}
		}
		b.halt()
		b.verify()
	})
}
