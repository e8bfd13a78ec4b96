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
		want := func(when string, paused bool) {
			t.Helper()
			b.wait(time.Second)
			b.want(x, StateAttached)
			if got := b.a.Paused()[x.Key]; got != paused {
				t.Errorf("%s: paused is %t", when, got)
			}
			if len(b.changes.take()) == 0 {
				t.Errorf("%s: no change is signalled", when)
			}
		}
		b.changes.take()
		setStatus(events.TaskPaused)
		b.c.tell(events.Hint{Key: x.Key, Topic: events.TaskPause})
		want("after the event of a pause", true)

		setStatus(events.TaskRunning)
		b.list()
		want("after a listing, without the event", false)
	})
}
