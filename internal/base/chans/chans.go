// Package chans provides functions for notifying, waiting and sleeping with channels and contexts. All of Stellar's
// programs use it. Start reading at chans.go.
package chans

import (
	"context"
	"time"
)

// Notify sends on c without blocking. With a buffer of one, notifications coalesce and the
// receiver wakes at least once after the last of them.
func Notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Closed reports whether c is closed. Use it only on channels that never carry values.
func Closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Wait receives from c and discards the value. It returns false if ctx ends first.
func Wait[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool { return Wait(ctx, time.After(d)) }

// NextTick returns a channel that receives once, at the next multiple of d on the wall clock. Periodic checks use it to
// share one wake-up of the process, because waking up costs more than most checks. Do not use it to schedule requests
// to other nodes, because all nodes would send at the same moment.
func NextTick(d time.Duration) <-chan time.Time {
	now := time.Now()
	return time.After(now.Truncate(d).Add(d).Sub(now))
}

// OnTick returns now+d rounded down to a whole second. Rounding lets a timer fire together with the timers from
// NextTick, so the process wakes up less often. If d is less than two seconds, the result is not rounded.
//
// Unlike NextTick, OnTick does not align the result to a multiple of d. That would make all nodes of a cluster act in
// the same second.
func OnTick(now time.Time, d time.Duration) time.Time {
	end := now.Add(d)
	if d < 2*time.Second {
		return end
	}
	return end.Add(-time.Duration(end.Nanosecond()))
}

// TickWithin is like time.After, but rounds the deadline down to a whole second, so that several timers share one
// wake-up. It may therefore fire up to a second early. A duration below two seconds is not rounded.
func TickWithin(d time.Duration) <-chan time.Time {
	return time.After(time.Until(OnTick(time.Now(), d)))
}

// Await returns the result of fn, or ctx.Err() if ctx ends first. fn then keeps running on its
// own goroutine, so Await is for calls that cannot be cancelled.
func Await[T any](ctx context.Context, fn func() (T, error)) (T, error) {
	var value, zero T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		value, err = fn()
	}()
	if !Wait(ctx, done) && !Closed(done) {
		return zero, ctx.Err()
	}
	return value, err
}
