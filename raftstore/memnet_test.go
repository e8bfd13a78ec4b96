package raftstore

import (
	"net"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// simulate runs a test in parallel with the others, on synctest's clock. That clock stands
// still while any goroutine computes or waits for the disk, so a busy machine causes no
// election, tick or timeout. Durations in such a test measure the protocol's timers and
// the fabric's latency, not speed.
func simulate(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		// The clock stops when the test ends. Raft's goroutines must finish their dials
		// and backoffs before that.
		t.Cleanup(func() { time.Sleep(time.Minute) })
		test(t)
	})
}

// waitIn waits for ok under simulate. The limit bounds the timers that may pass: a longer
// wait would let the next tick or election repair what the test is to notice.
func waitIn(t *testing.T, limit time.Duration, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(limit); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("did not happen within %s of simulated time", limit)
		}
	}
}

// memListener accepts in-memory connections. Sockets would stop synctest's clock.
type memListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newMemListener() *memListener {
	return &memListener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (l *memListener) dial() (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case l.conns <- server:
		return client, nil
	case <-l.closed:
		return nil, syscall.ECONNREFUSED
	}
}

func (l *memListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *memListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *memListener) Addr() net.Addr { return &net.UnixAddr{Net: "memory"} }
