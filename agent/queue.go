package agent

import (
	"container/heap"
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/chans"
)

const (
	// Retries of one container start at retryMin, double, and stay at retryMax.
	retryMin = 100 * time.Millisecond
	retryMax = time.Minute
)

// queue hands subjects to workers. It holds each at most once however often callers add it, and
// gives it to one worker at a time; one added meanwhile is due again at once. Urgent ones, of
// containers that are about to start, pass all others. Adding never blocks, and the number of
// subjects bounds the queue's memory.
type queue struct {
	mu      sync.Mutex // guards all below
	entries map[subject]*entry
	next    entryHeap     // those that are due, now or later, and not with a worker
	added   uint64        // entries ever put in next
	wake    chan struct{} // capacity 1: there may be something to do
	now     func() time.Time
	jitter  func(time.Duration) time.Duration // a random pause shorter than its argument
}

type entry struct {
	subject subject
	due     time.Time // zero: not due again
	urgent  bool
	working bool
	fails   int    // in a row
	turn    uint64 // among those due at the same time
	pos     int    // in the heap
}

func newQueue() *queue {
	return &queue{entries: map[subject]*entry{}, wake: make(chan struct{}, 1), now: time.Now, jitter: rand.N[time.Duration]}
}

// add makes s due now.
func (q *queue) add(s subject) { q.addAfter(s, 0) }

// addUrgent makes s due now, before all that is not urgent.
func (q *queue) addUrgent(s subject) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.schedule(s, 0, true)
}

// addAfter makes s due in d, or earlier if it already is.
func (q *queue) addAfter(s subject, d time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.schedule(s, d, false)
}

func (q *queue) schedule(s subject, d time.Duration, urgent bool) {
	e := q.entries[s]
	if e == nil {
		e = &entry{subject: s}
		q.entries[s] = e
	}
	due, again := q.now().Add(d), !e.due.IsZero()
	if again && !due.Before(e.due) && (e.urgent || !urgent) {
		return
	}
	if !again || due.Before(e.due) {
		e.due = due
	}
	e.urgent = e.urgent || urgent
	switch {
	case e.working:
		return // done puts it in the heap
	case again:
		heap.Fix(&q.next, e.pos)
	default:
		q.push(e)
	}
	chans.Notify(q.wake)
}

func (q *queue) push(e *entry) {
	q.added++
	e.turn = q.added
	heap.Push(&q.next, e)
}

// done ends the work on s. After a failure it is due again after a back-off with jitter, or
// when it was added meanwhile.
func (q *queue) done(s subject, failed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	e := q.entries[s]
	if failed {
		e.fails++
		delay := backoff.JitterWith(q.jitter, backoff.Delay(e.fails-1, retryMin, retryMax), 0.8, 1.2)
		q.schedule(s, min(delay, retryMax), false)
	} else {
		e.fails = 0
	}
	e.working = false
	if e.due.IsZero() {
		delete(q.entries, s)
		return
	}
	q.push(e)
	chans.Notify(q.wake)
}

// run calls work for each subject that becomes due, n at a time, until ctx ends,
// and returns when all of them have returned. work reports whether it failed.
func (q *queue) run(ctx context.Context, n int, work func(context.Context, subject) bool) {
	var workers sync.WaitGroup
	due := make(chan subject)
	for range n {
		workers.Go(func() {
			for s := range due {
				q.done(s, work(ctx, s))
			}
		})
	}
	defer workers.Wait()
	defer close(due)
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		s, ok, wait := q.take()
		if ok {
			select {
			case due <- s:
				continue
			case <-ctx.Done():
				return
			}
		}
		timer.Reset(wait)
		select {
		case <-ctx.Done():
			return
		case <-q.wake:
		case <-timer.C:
		}
	}
}

// take removes the next subject that is due, or says how long until one is.
func (q *queue) take() (s subject, ok bool, wait time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.next) == 0 {
		return subject{}, false, time.Hour
	}
	e := q.next[0]
	if wait = e.due.Sub(q.now()); wait > 0 {
		return subject{}, false, wait
	}
	heap.Pop(&q.next)
	e.due, e.urgent, e.working = time.Time{}, false, true
	return e.subject, true, 0
}

// busy reports whether s is due or with a worker. One that is due later is not busy.
func (q *queue) busy(s subject) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	e := q.entries[s]
	return e != nil && (e.working || !e.due.After(q.now()))
}

// sizes returns how many subjects are due, due later, and with a worker.
func (q *queue) sizes() (due, later, working int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := q.now()
	for _, e := range q.entries {
		switch {
		case e.working:
			working++
		case e.due.After(now):
			later++
		default:
			due++
		}
	}
	return due, later, working
}

// entryHeap has urgent entries first, then those that are due first.
type entryHeap []*entry

func (h entryHeap) Len() int { return len(h) }
func (h entryHeap) Less(i, j int) bool {
	x, y := h[i], h[j]
	if x.urgent != y.urgent {
		return x.urgent
	}
	return x.due.Before(y.due) || x.due.Equal(y.due) && x.turn < y.turn
}
func (h entryHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].pos, h[j].pos = i, j
}
func (h *entryHeap) Push(x any) {
	e := x.(*entry)
	e.pos = len(*h)
	*h = append(*h, e)
}
func (h *entryHeap) Pop() any {
	e := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return e
}
