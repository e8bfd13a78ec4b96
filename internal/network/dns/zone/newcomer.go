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
	// deadline maps each unknown client to the time at which its queries stop being delayed. An entry is cleared when
	// the address's allocation or Host changes. The map is bounded, because all clients are in the node's subnets.
	deadline map[netip.Addr]time.Time
}

// shouldDelay reports whether a query from an unknown client should still be delayed. The delay starts with the first
// call for that client, and lasts for ClientTimeout.
func (n *newcomers) shouldDelay(client netip.Addr) bool {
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

// AwaitsHost reports whether the client's queries have to wait until the client is added to the zone. The first call
// for an unknown client starts ClientTimeout.
func (z *Zone) AwaitsHost(client netip.Addr) bool {
	return !z.KnowsClient(client) && z.newcomers.shouldDelay(client)
}

// KnowsClient reports whether the zone knows enough about a client to answer its queries. That is true for containers
// in the zone, for laptops, and for starting containers that the agent has marked as Plain.
func (z *Zone) KnowsClient(client netip.Addr) bool {
	z.mu.RLock()
	defer z.mu.RUnlock()
	return z.hosts.has(client) || z.unattached.hosts.get(client).Plain || z.isLaptop(client)
}
