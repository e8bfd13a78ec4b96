package raftstore

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/internal/base/chans"
)

// activity wakes the goroutines that sleep while Raft is idle. It is signalled when the log grows, when the Raft state,
// leader or membership changes, and when a peer answers late.
type activity struct {
	mu      sync.Mutex    // guards waiting
	waiting chan struct{} // nil until next is called, and again after each signal
}

// next returns a channel that is closed at the next signal. Call it before reading the state, so that no change is missed.
func (a *activity) next() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waiting == nil {
		a.waiting = make(chan struct{})
	}
	return a.waiting
}

// signal wakes all waiting goroutines. It does not block.
func (a *activity) signal() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waiting != nil {
		close(a.waiting)
		a.waiting = nil
	}
}

// observe arranges for the waiting goroutines to wake whenever hashicorp/raft reports an event. It hooks into the
// observer's filter function instead of using a channel, because a full channel would drop events.
func (a *activity) observe(r *raft.Raft) {
	r.RegisterObserver(raft.NewObserver(nil, false, func(*raft.Observation) bool {
		a.signal()
		return false
	}))
}

// watch calls check repeatedly until ctx ends. Between calls, it waits for a signal or for the timer that check
// returned. The timer may be nil.
//
// After a signal, watch sleeps for delay. This batches signals, and gives hashicorp/raft time to finish the change.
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
