package peer

import (
	"net"
	"net/netip"
	"slices"
	"sync"
)

// pending bounds the connections whose handshake is not over. A new one is never
// turned away: the oldest goes, so that somebody who opens many and says nothing
// keeps honest ones out only if he opens a full set within the few milliseconds
// that theirs takes.
type pending struct {
	max, maxPerIP int

	mu     sync.Mutex // guards what follows
	list   []waiting  // oldest first
	closed bool       // by closeAll
}

type waiting struct {
	c    net.Conn
	from netip.Addr
}

// add takes c in and closes another one if there are too many. done must be
// called when the handshake is over.
func (p *pending) add(c net.Conn) (done func()) {
	w := waiting{c, remoteIP(c)}
	p.mu.Lock()
	if p.closed { // accepted just before the port stopped
		p.mu.Unlock()
		_ = c.Close()
		return func() {}
	}
	victim := p.victim(w.from)
	if victim >= 0 {
		evicted := p.list[victim].c
		defer evicted.Close() // its handshake fails, and calls done for it
		p.list = append(p.list[:victim:victim], p.list[victim+1:]...)
	}
	p.list = append(p.list, w)
	p.mu.Unlock()
	return func() { p.remove(c) }
}

// victim returns the index of the connection that must go for one more from the
// address, or -1: the oldest of that address if that has its share, else the
// oldest of the address that has most.
func (p *pending) victim(from netip.Addr) int {
	count := map[netip.Addr]int{}
	most := from
	for _, w := range p.list {
		count[w.from]++
		if count[w.from] > count[most] {
			most = w.from
		}
	}
	switch {
	case count[from] >= p.maxPerIP:
		most = from
	case len(p.list) < p.max:
		return -1
	}
	return slices.IndexFunc(p.list, func(w waiting) bool { return w.from == most })
}

func (p *pending) remove(c net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.list = slices.DeleteFunc(p.list, func(w waiting) bool { return w.c == c })
}

// closeAll closes the pending connections, and those that are added later.
func (p *pending) closeAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, w := range p.list {
		_ = w.c.Close()
	}
}
