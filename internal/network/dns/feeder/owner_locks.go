package feeder

import "sync"

// ownerLocks has one lock for each container. The zero value is ready for use.
type ownerLocks struct {
	mu     sync.Mutex
	locked map[string]chan struct{} // by owner; a channel is closed when its lock is released
}

// lock blocks until the caller has the owner's lock.
func (l *ownerLocks) lock(owner string) (unlock func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.locked[owner] != nil {
		released := l.locked[owner]
		l.mu.Unlock()
		<-released
		l.mu.Lock()
	}
	if l.locked == nil {
		l.locked = map[string]chan struct{}{}
	}
	released := make(chan struct{})
	l.locked[owner] = released
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.locked, owner)
		close(released)
	}
}
