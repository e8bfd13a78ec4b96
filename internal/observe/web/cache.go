package web

import (
	"context"
	"time"
)

// cached remembers what a source said for a moment, so that many pages, or one whose
// user types, ask the node as often as one does. Errors are not remembered. Safe for
// concurrent use; who comes while the source is asked waits for that answer.
type cached[T any] struct {
	ttl time.Duration
	ask func(context.Context) (T, error)

	lock  chan struct{} // capacity 1; guards what follows, and is held while the source is asked
	value T
	until time.Time
}

func newCached[T any](ttl time.Duration, ask func(context.Context) (T, error)) *cached[T] {
	return &cached[T]{ttl: ttl, ask: ask, lock: make(chan struct{}, 1)}
}

// get returns what must not be changed. Canceling ctx does not cancel a question to the source. The browser aborts its
// requests when it leaves a view, and the source would then report healthy nodes as silent to all later callers.
func (c *cached[T]) get(ctx context.Context) (T, error) {
	var none T
	select {
	case c.lock <- struct{}{}:
		defer func() { <-c.lock }()
	case <-ctx.Done():
		return none, ctx.Err()
	}
	if time.Now().Before(c.until) {
		return c.value, nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), askTimeout)
	defer cancel()
	v, err := c.ask(ctx)
	if err != nil {
		return none, err
	}
	c.value, c.until = v, time.Now().Add(c.ttl)
	return v, nil
}
