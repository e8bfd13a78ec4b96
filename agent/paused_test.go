package agent

import (
	"testing"
	"time"

	"stellar.io/stellar/events"
)

func TestPauseIsNoticed(t *testing.T) {
	t.Parallel()
	withAgent(t, func(b *bed) {
		x := b.running("web", networked)
		setStatus := func(s events.TaskStatus) {
			b.c.mu.Lock()
			defer b.c.mu.Unlock()
			x.Task.Status = s
		}
		want := func(when string, paused bool, changed <-chan struct{}) {
			t.Helper()
			b.wait(time.Second)
			b.want(x, StateAttached)
			if got := b.a.Paused()[x.Key]; got != paused {
				t.Errorf("%s: paused is %t", when, got)
			}
			select {
			case <-changed:
			default:
				t.Errorf("%s: no event wakes the DNS feeder", when)
			}
		}
		_, _, changed := b.a.Events(0)
		setStatus(events.TaskPaused)
		b.c.tell(events.Hint{Key: x.Key, Topic: events.TaskPause})
		want("after the event of a pause", true, changed)

		_, _, changed = b.a.Events(0)
		setStatus(events.TaskRunning)
		b.list()
		want("after a listing, without the event", false, changed)
	})
}
