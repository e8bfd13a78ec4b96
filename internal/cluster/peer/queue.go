package peer

import (
	"net"
	"sync"
	"time"
)

// queue is a net.Listener whose connections come from the port.
type queue struct {
	addr  net.Addr
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once
}

func newQueue(addr net.Addr) *queue {
	return &queue{addr: addr, conns: make(chan net.Conn), done: make(chan struct{})}
}

// put waits for somebody to accept c; false: nobody did.
func (q *queue) put(c net.Conn, timeout time.Duration) bool {
	select {
	case q.conns <- c:
		return true
	case <-q.done:
	case <-time.After(timeout):
	}
	return false
}

// Accept implements net.Listener.
func (q *queue) Accept() (net.Conn, error) {
	select {
	case c := <-q.conns:
		return c, nil
	case <-q.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. It leaves accepted connections alone.
func (q *queue) Close() error {
	q.once.Do(func() { close(q.done) })
	return nil
}

// Addr implements net.Listener.
func (q *queue) Addr() net.Addr { return q.addr }
