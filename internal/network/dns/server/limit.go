package server

import (
	"net/netip"
	"sync"
	"time"
)

const (
	// window is how often each client's share is counted anew.
	window = 100 * time.Millisecond
	// budget is for how many questions all clients together have a share, in one window.
	// Who asks alone may have all of it, and nobody has less than fairShare.
	budget    = 20_000
	fairShare = 500

	// maxPending bounds the questions that wait for the host's resolver, and maxPendingEach
	// those of one client; maxConns and maxConnsEach the connections by TCP.
	maxPending, maxPendingEach = 2048, 256
	maxConns, maxConnsEach     = 512, 32
)

// limits keeps one client from taking what the others need.
type limits struct {
	mu      sync.Mutex // guards what follows
	began   time.Time
	asked   map[netip.Addr]int // in this window
	clients int                // that asked in the one before
	pending shares
	conns   shares
}

func newLimits() *limits {
	return &limits{
		asked: map[netip.Addr]int{}, pending: shares{most: maxPending, each: maxPendingEach, of: map[netip.Addr]int{}},
		conns: shares{most: maxConns, each: maxConnsEach, of: map[netip.Addr]int{}},
	}
}

// allow counts a question, and reports whether it is within the client's share.
func (l *limits) allow(client netip.Addr, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.began) >= window {
		l.began, l.clients = now, len(l.asked)
		clear(l.asked)
	}
	n := l.asked[client] + 1
	l.asked[client] = n
	return n <= max(fairShare, budget/max(1, l.clients, len(l.asked)))
}

// shares bounds what exists at the same time.
type shares struct {
	most, each, all int
	of              map[netip.Addr]int
}

// take counts one more of a client's; false: it has too many, or all have. give ends it.
func (l *limits) take(s *shares, client netip.Addr) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.all >= s.most || s.of[client] >= s.each {
		return false
	}
	s.all++
	s.of[client]++
	return true
}

func (l *limits) give(s *shares, client netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.all--
	if s.of[client]--; s.of[client] == 0 {
		delete(s.of, client)
	}
}
