package dns

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/engine/docker/dockerstate"
)

// clientTimeout bounds the wait for a client's own host, which is looked for every clientInterval.
const clientTimeout, clientInterval = time.Second, 2 * time.Millisecond

// newcomers are the clients that have asked without having a host in the zone. A container's first
// query can arrive before the agent's update, and the answer depends on the container's networks,
// links and project. Every attached container gets a host. Any other client waits once, and again
// after each change of the address's lease or host. The node's subnets bound their number.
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

// forgetAll is forget for all clients.
func (n *newcomers) forgetAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.deadline)
}

// isPlain reports whether a container that has not started will get the answers of any client in
// its network. Docker's fallback names are known only at the attach.
func isPlain(h Host, e Endpoint) bool {
	return e.Known && !e.Unusable && !e.Multihomed && dockerstate.PlainNamespace(e.Owner.Namespace) != dockerstate.Namespace &&
		h.Project == "" && len(h.Networks)+len(h.Links)+len(h.Resolvers)+len(h.FallbackNames) == 0
}

// pendingSince returns Update.Plain for a server that knows an earlier observation, which may be nil.
func (o *observation) pendingSince(earlier *observation) map[netip.Addr]bool {
	if earlier == nil {
		return o.pending
	}
	changed := map[netip.Addr]bool{}
	for a := range earlier.pending {
		if _, still := o.pending[a]; !still {
			changed[a] = false
		}
	}
	for a, plain := range o.pending {
		if was, had := earlier.pending[a]; !had || was != plain {
			changed[a] = plain
		}
	}
	return changed
}

// setPlain applies Update.Plain. The caller has locked z.
func (z *Zone) setPlain(changed map[netip.Addr]bool) {
	for a, plain := range changed {
		z.newcomers.forget(a)
		if delete(z.plain, a); plain {
			z.plain[a] = true
		}
	}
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
	return !z.hosts.has(q.client) && !z.plain[q.client] && !z.isLaptop(q.client) && z.newcomers.waits(q.client)
}

// awaitClient blocks while mustAwaitClient.
func (s *Server) awaitClient(ctx context.Context, q *query) {
	for s.mustAwaitClient(q) && chans.Sleep(ctx, clientInterval) {
	}
}
