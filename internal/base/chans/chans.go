// Package chans has the two channel idioms that the standard library lacks.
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

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
