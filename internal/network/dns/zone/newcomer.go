package zone

import (
	"net/netip"
	"sync"
	"time"
)

// ClientTimeout is the longest time that a query waits for its client to be added to the zone.
const ClientTimeout = time.Second

// newcomers tracks how long to delay queries from clients that are not yet in the zone. A new container can send a
// query before the agent has added the container. The query must wait, because the answer depends on the container's
// networks, links and compose project.
//
// The agent eventually adds every attached container. If a client is never added, the delays stop once its first query
// is older than ClientTimeout.
type newcomers struct {
	mu sync.Mutex // guards deadline
	// deadline has at most one entry for each address in the node's subnets. An entry is cleared when the address's
	// allocation or Host changes.
	deadline map[netip.Addr]time.Time
}

// waits reports whether the client's first query was less than ClientTimeout ago. The first call starts the timeout.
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

// forget clears the deadline for an address, so that the next container at the address gets a full ClientTimeout.
func (n *newcomers) forget(client netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.deadline, client)
}

// forgetAll clears the deadlines of all clients.
func (n *newcomers) forgetAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.deadline)
}

// setPlain records which starting containers get DNS answers immediately, without waiting to be added to the zone. The
// argument comes from Update.Plain. The caller has locked z.
func (z *Zone) setPlain(changed map[netip.Addr]bool) {
	for a, plain := range changed {
		z.newcomers.forget(a)
		if delete(z.plain, a); plain {
			z.plain[a] = true
		}
	}
}

// AwaitsHost reports whether the client's queries have to wait until the client is added to the zone. The first call
// for an unknown client starts ClientTimeout.
func (z *Zone) AwaitsHost(client netip.Addr) bool {
	return !z.KnowsClient(client) && z.newcomers.waits(client)
}

// KnowsClient reports whether the zone has everything that the client's answers depend on.
func (z *Zone) KnowsClient(client netip.Addr) bool {
	z.mu.RLock()
	defer z.mu.RUnlock()
	return z.hosts.has(client) || z.plain[client] || z.isLaptop(client)
}
