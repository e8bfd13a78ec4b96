package httpd

import (
	"net"
	"net/http"
	"sync"
	"time"
)

// crowd is a listener that bounds how many connections there are; see Server.
type crowd struct {
	net.Listener
	max    int
	caller func(net.Conn) string

	mu      sync.Mutex // guards what follows, and the members' fields
	members map[*member]bool
	sizes   map[string]int // connections by caller
}

// member is one connection.
type member struct {
	net.Conn
	crowd     *crowd
	caller    string
	answering int       // requests
	idle      time.Time // since when, if none
}

type memberKey struct{}

func newCrowd(l net.Listener, limit int, caller func(net.Conn) string) *crowd {
	if caller == nil {
		caller = remoteHost
	}
	return &crowd{Listener: l, max: limit, caller: caller, members: make(map[*member]bool), sizes: make(map[string]int)}
}

func remoteHost(c net.Conn) string {
	host, _, err := net.SplitHostPort(c.RemoteAddr().String())
	if err != nil {
		return ""
	}
	return host
}

// Accept implements net.Listener.
func (c *crowd) Accept() (net.Conn, error) {
	for {
		conn, err := c.Listener.Accept()
		if err != nil {
			return nil, err
		}
		m := &member{Conn: conn, crowd: c, caller: c.caller(conn), idle: time.Now()}
		out := c.enter(m)
		if out != nil {
			_ = out.Close() // whoever it was has been cut off
		}
		if out != m {
			return m, nil
		}
	}
}

// enter takes m in and returns who has to leave for it, which may be m; nil: nobody.
func (c *crowd) enter(m *member) (out *member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.members[m] = true
	c.sizes[m.caller]++
	if len(c.members) <= c.max {
		return nil
	}
	for other := range c.members {
		if other == m || other.answering > 0 {
			continue
		}
		more := 0
		if out != nil {
			more = c.sizes[other.caller] - c.sizes[out.caller]
		}
		if out == nil || more > 0 || more == 0 && other.idle.Before(out.idle) {
			out = other
		}
	}
	if out == nil {
		out = m
	}
	c.leave(out)
	return out
}

// leave is called with c.mu held, for a member again and again.
func (c *crowd) leave(m *member) {
	if !c.members[m] {
		return
	}
	delete(c.members, m)
	if c.sizes[m.caller]--; c.sizes[m.caller] == 0 {
		delete(c.sizes, m.caller)
	}
}

// Close implements net.Conn.
func (m *member) Close() error {
	m.crowd.mu.Lock()
	m.crowd.leave(m)
	m.crowd.mu.Unlock()
	return m.Conn.Close()
}

// busy notes that a request begins (1) or has been answered (-1).
func (m *member) busy(change int) {
	m.crowd.mu.Lock()
	defer m.crowd.mu.Unlock()
	m.answering += change
	m.idle = time.Now()
}

// answering tells connections on which requests are being answered from idle ones.
func answering(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if m, ok := r.Context().Value(memberKey{}).(*member); ok {
			m.busy(1)
			defer m.busy(-1)
		}
		next.ServeHTTP(w, r)
	})
}
