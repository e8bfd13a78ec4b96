package chans

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestNotify(t *testing.T) {
	t.Parallel()
	c := make(chan struct{}, 1)
	Notify(c)
	Notify(c)
	Notify(nil)
	if len(c) != 1 {
		t.Errorf("%d notifications are pending, want 1", len(c))
	}
}

func TestSleep(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start := time.Now()
		if !Sleep(ctx, time.Second) || time.Since(start) != time.Second {
			t.Errorf("a sleep of 1s failed or took %s", time.Since(start))
		}
		if Sleep(ctx, time.Hour) || time.Since(start) != time.Minute {
			t.Errorf("a sleep past the deadline succeeded or ended after %s", time.Since(start))
		}
	})
}

func TestClosed(t *testing.T) {
	t.Parallel()
	c := make(chan struct{})
	if Closed(c) || Closed(nil) {
		t.Error("an open or nil channel counts as closed")
	}
	close(c)
	if !Closed(c) {
		t.Error("a closed channel counts as open")
	}
}

func TestAwait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if n, err := Await(ctx, func() (int, error) { return 1, io.EOF }); n != 1 || !errors.Is(err, io.EOF) {
			t.Errorf("a call that returns: %d, %v", n, err)
		}
		hang := make(chan int)
		defer close(hang)
		if _, err := Await(ctx, func() (int, error) { return <-hang, nil }); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a call that hangs: %v", err)
		}
	})
}

func TestNextTick(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		start := time.Now() // midnight
		time.Sleep(300 * time.Millisecond)
		for _, want := range []time.Duration{time.Second, 2 * time.Second} {
			<-NextTick(time.Second)
			if got := time.Since(start); got != want {
				t.Errorf("tick after %s, want %s", got, want)
			}
		}
	})
}

func TestTickWithin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const work = 300 * time.Millisecond
		start := time.Now() // midnight
		for _, step := range []struct{ pause, end time.Duration }{
			{5 * time.Second, 5 * time.Second},
			{5 * time.Second, 10 * time.Second},
			{2 * time.Second, 12 * time.Second},
			{time.Second, 13*time.Second + work}, // too short to be rounded
		} {
			time.Sleep(work)
			<-TickWithin(step.pause)
			if got := time.Since(start); got != step.end {
				t.Errorf("a pause of %s ends at %s, want %s", step.pause, got, step.end)
			}
		}
	})
}
