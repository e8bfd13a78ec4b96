package zone

import (
	"net/netip"
	"sync"
	"time"
)

// ClientTimeout bounds the wait for a client's own host.
const ClientTimeout = time.Second

// newcomers are the clients that have asked without having a host in the zone. A container's first
// query can arrive before the agent's update, and the answer depends on the container's networks,
// links and project. Every attached container gets a host. Any other client waits once, and again
// after each change of the address's lease or host. The node's subnets bound their number.
type newcomers struct {
	mu       sync.Mutex // guards deadline
	deadline map[netip.Addr]time.Time
}

// waits reports whether ClientTimeout has not passed since the client's first query.
func (n *newcomers) waits(client netip.Addr) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	deadline, seen := n.deadline[client]
	if !seen {
		if n.deadline == nil {
			n.deadline = map[netip.Addr]time.Time{}
		}
		deadline = time.Now().Add(ClientTimeout)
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

// setPlain applies Update.Plain. The caller has locked z.
func (z *Zone) setPlain(changed map[netip.Addr]bool) {
	for a, plain := range changed {
		z.newcomers.forget(a)
		if delete(z.plain, a); plain {
			z.plain[a] = true
		}
	}
}

// AwaitsHost reports whether the client's queries have to wait for its host. The first call starts the timeout.
func (z *Zone) AwaitsHost(client netip.Addr) bool {
	return !z.KnowsClient(client) && z.newcomers.waits(client)
}

// KnowsClient reports whether the zone has everything that the client's answers depend on.
func (z *Zone) KnowsClient(client netip.Addr) bool {
	z.mu.RLock()
	defer z.mu.RUnlock()
	return z.hosts.has(client) || z.plain[client] || z.isLaptop(client)
}
