// Package loop runs the rounds of a reconciler: one at the start, one after each wake-up, one for each audit, and one
// after each failure, with a backoff. Its code is in loop.go.
package loop

import (
	"context"
	"time"

	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/chans"
)

// Config holds the intervals of a Loop.
type Config struct {
	// MinPause is the shortest time between two rounds, so that a burst of wake-ups shares one round. Zero means none.
	MinPause time.Duration
	// MinRetry is the delay after the first failed round. The delay doubles with each further failure, up to MaxRetry.
	// Both must be positive if a round can return an error.
	MinRetry, MaxRetry time.Duration
}

// A Round reconciles once. It returns the time until the next audit, or 0 if only a wake-up needs another round. After
// an error, the Loop ignores next and retries. The Loop does not log the error.
type Round func(ctx context.Context) (next time.Duration, err error)

// A Loop runs one round at a time. Its methods are safe for concurrent use, but only one Run may be active.
type Loop struct {
	cfg  Config
	wake chan struct{}
}

// New returns a Loop that has not started.
func New(cfg Config) *Loop {
	return &Loop{cfg: cfg, wake: make(chan struct{}, 1)}
}

// Wake requests a round that starts after the call, without waiting for a pending retry or audit. Calls coalesce, and
// never block.
func (l *Loop) Wake() { chans.Notify(l.wake) }

// Run calls round at once, and then whenever a round is due. It returns when ctx has ended and no round is running.
func (l *Loop) Run(ctx context.Context, round Round) {
	failures := 0
	for ctx.Err() == nil {
		next, err := round(ctx)
		if err != nil {
			next = backoff.Delay(failures, l.cfg.MinRetry, l.cfg.MaxRetry)
			failures++
		} else {
			failures = 0
		}
		l.wait(ctx, next)
	}
}

// wait blocks for MinPause, and then until a wake-up or until next has passed since the call.
func (l *Loop) wait(ctx context.Context, next time.Duration) {
	var due <-chan time.Time
	if next > 0 {
		due = time.After(next)
	}
	if l.cfg.MinPause > 0 {
		chans.Sleep(ctx, l.cfg.MinPause)
	}
	select {
	case <-ctx.Done():
	case <-l.wake:
	case <-due:
	}
}

// NextTick returns the time until [chans.NextTick] would fire, which is always positive. A Round returns it so that its
// audit shares one wake-up of the process with the other periodic checks.
func NextTick(d time.Duration) time.Duration {
	now := time.Now()
	return now.Truncate(d).Add(d).Sub(now)
}

// TickWithin returns the time until [chans.TickWithin] would fire, which is positive if d is.
func TickWithin(d time.Duration) time.Duration {
	now := time.Now()
	return chans.OnTick(now, d).Sub(now)
}
