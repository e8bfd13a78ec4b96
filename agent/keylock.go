package agent

import (
	"context"
	"sync"

	"stellar.io/stellar/internal/base/chans"
)

// subjectLocks is a lock for each subject. The zero value is ready.
type subjectLocks struct {
	mu   sync.Mutex
	busy map[subject]chan struct{} // closed when the subject is unlocked
}

// lock waits until no other call has locked s; the caller must call release.
func (t *subjectLocks) lock(ctx context.Context, s subject) (release func(), err error) {
	for {
		t.mu.Lock()
		wait, taken := t.busy[s]
		if !taken {
			if t.busy == nil {
				t.busy = map[subject]chan struct{}{}
			}
			free := make(chan struct{})
			t.busy[s] = free
			t.mu.Unlock()
			return func() {
				t.mu.Lock()
				delete(t.busy, s)
				t.mu.Unlock()
				close(free)
			}, nil
		}
		t.mu.Unlock()
		if !chans.Wait(ctx, wait) {
			return nil, context.Cause(ctx)
		}
	}
}
