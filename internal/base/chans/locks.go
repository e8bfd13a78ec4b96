package chans

import (
	"context"
	"sync"
)

// Locks has one lock for each key. The zero value is ready for use.
type Locks[K comparable] struct {
	mu     sync.Mutex
	locked map[K]chan struct{} // A channel is closed when its lock is released.
}

// Lock blocks until the caller has the key's lock, or ctx ends. Without an error, the caller must call release.
func (l *Locks[K]) Lock(ctx context.Context, key K) (release func(), err error) {
	l.mu.Lock()
	for l.locked[key] != nil {
		released := l.locked[key]
		l.mu.Unlock()
		if !Wait(ctx, released) {
			return nil, context.Cause(ctx)
		}
		l.mu.Lock()
	}
	defer l.mu.Unlock()
	if l.locked == nil {
		l.locked = map[K]chan struct{}{}
	}
	released := make(chan struct{})
	l.locked[key] = released
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.locked, key)
		close(released)
	}, nil
}
