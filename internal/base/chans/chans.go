// Package chans has the channel idioms that the standard library lacks.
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

// Closed reports whether c is closed. Nothing may be sent on c.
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

// NextTick returns a channel that receives once, at the next multiple of d on the wall clock, so
// after d at most. Periodic checks that wait for it share one wake-up of the process, which costs
// more than most of them. It is not for requests to other nodes: all nodes would send at once.
func NextTick(d time.Duration) <-chan time.Time {
	now := time.Now()
	return time.After(now.Truncate(d).Add(d).Sub(now))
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
