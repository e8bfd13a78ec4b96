package dns

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/chans"
)

// clientTimeout bounds the wait for a client's own host, which is looked for every clientInterval.
const clientTimeout, clientInterval = time.Second, 2 * time.Millisecond

// newcomers are the clients that have asked without having a host in the zone. A container's first
// query can arrive before the agent's update, and the answer depends on the container's networks,
// links and project. A client that never gets a host waits only once. The node's subnets bound
// their number.
type newcomers struct {
	mu       sync.Mutex // guards deadline
	deadline map[netip.Addr]time.Time
}

// waits reports whether clientTimeout has not passed since the client's first query.
func (n *newcomers) waits(client netip.Addr) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	deadline, seen := n.deadline[client]
	if !seen {
		if n.deadline == nil {
			n.deadline = map[netip.Addr]time.Time{}
		}
		deadline = time.Now().Add(clientTimeout)
		n.deadline[client] = deadline
	}
	return time.Now().Before(deadline)
}

// forget lets the next container at the address wait again.
func (n *newcomers) forget(client netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.deadline, client)
}

// mustAwaitClient reports whether a query has to wait for the client's own host. Without an agent
// none will come.
func (s *Server) mustAwaitClient(q *query) bool {
	if q.local || s.feeds.Load() == 0 || s.own(q.client) {
		return false
	}
	z := s.zone
	z.mu.RLock()
	defer z.mu.RUnlock()
	_, known := z.hosts[q.client]
	return !known && !z.isLaptop(q.client) && z.newcomers.waits(q.client)
}

// awaitClient blocks while mustAwaitClient.
func (s *Server) awaitClient(ctx context.Context, q *query) {
	for s.mustAwaitClient(q) && chans.Sleep(ctx, clientInterval) {
	}
}
