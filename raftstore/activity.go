package raftstore

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/internal/base/chans"
)

// activity wakes the goroutines that sleep while Raft is idle. It is signalled after an append to
// the log, after a change of state, leader or members, and when a peer is late.
type activity struct {
	mu      sync.Mutex    // guards waiting
	waiting chan struct{} // nil: nobody has called next since the last signal
}

// next returns a channel that is closed at the next signal. Take it before reading the state.
func (a *activity) next() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waiting == nil {
		a.waiting = make(chan struct{})
	}
	return a.waiting
}

// signal does not block.
func (a *activity) signal() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waiting != nil {
		close(a.waiting)
		a.waiting = nil
	}
}

// observe signals each observation of the library. The observer has no channel, so it drops none.
func (a *activity) observe(r *raft.Raft) {
	r.RegisterObserver(raft.NewObserver(nil, false, func(*raft.Observation) bool {
		a.signal()
		return false
	}))
}

// watch calls check until ctx ends: at once, then when the channel that it has returned receives
// (nil: never), and within delay of each signal. The delay batches signals, and lets the library
// finish the change that it has announced.
func (a *activity) watch(ctx context.Context, delay time.Duration, check func() <-chan time.Time) {
	for ctx.Err() == nil {
		signalled := a.next()
		again := check()
		select {
		case <-ctx.Done():
		case <-again:
		case <-signalled:
			chans.Sleep(ctx, delay)
		}
	}
}
