package netsetup

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/ipam"
)

// endpoint is what this process knows of an Endpoint. Before anything is changed, the kernel is asked.
type endpoint struct {
	Endpoint
	alias    string
	mtu      int
	pid      int  // process of the namespace, 0 unknown
	leaving  bool // Detach is at work: its disappearance is no loss
	hardened bool // see harden
	ipv6     endpointIPv6
	guest    guestLink // zero: not known yet
	nsPath   string    // by which the namespace was opened; "": unknown
	// downs is the host end's count of carrier losses when the container's end was last
	// inspected. Each loss deletes the container's routes.
	downs   uint32
	routing routing // of the last Attach; zero for an endpoint of an earlier process
}

// guestLink names the container's end of a pair from the host namespace.
type guestLink struct{ nsid, index int }

// table holds the endpoints by owner and by host link. Its locks are never held
// over a system call.
type table struct {
	mu      sync.Mutex // guards everything below
	byOwner map[ipam.Owner]*endpoint
	byIndex map[int]*endpoint
	byAddr  map[netip.Addr]*endpoint
	busy    map[ipam.Owner]chan struct{}
	gone    map[int]chan struct{} // closed when the link's deletion is announced
	claims  map[ipam.Owner]string // hardware addresses of attaches at work
	// ownMACs has the addresses whose last endpoint on the bridge had another MAC address than MACFor's.
	ownMACs map[netip.Addr]net.HardwareAddr
	stale   map[netip.Addr]*staleAddr
}

func newTable() *table {
	return &table{
		byOwner: make(map[ipam.Owner]*endpoint),
		byIndex: make(map[int]*endpoint),
		byAddr:  make(map[netip.Addr]*endpoint),
		busy:    make(map[ipam.Owner]chan struct{}),
		gone:    make(map[int]chan struct{}),
		claims:  make(map[ipam.Owner]string),
		ownMACs: make(map[netip.Addr]net.HardwareAddr),
		stale:   make(map[netip.Addr]*staleAddr),
	}
}

// claim reserves a MAC address for an owner's attach, until done is called. If another owner
// has the address, done is nil and by names that owner.
func (t *table) claim(o ipam.Owner, mac net.HardwareAddr) (done func(), by ipam.Owner) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, ep := range t.byOwner {
		if ep.Owner != o && bytes.Equal(ep.MAC, mac) {
			return nil, ep.Owner
		}
	}
	for other, claimed := range t.claims {
		if other != o && claimed == string(mac) {
			return nil, other
		}
	}
	t.claims[o] = string(mac)
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.claims, o)
	}, o
}

// lock locks an owner's endpoint and returns the function that unlocks it. It waits until ctx ends.
func (t *table) lock(ctx context.Context, o ipam.Owner) (func(), error) {
	for {
		t.mu.Lock()
		other, busy := t.busy[o]
		if !busy {
			mine := make(chan struct{})
			t.busy[o] = mine
			t.mu.Unlock()
			return func() {
				t.mu.Lock()
				delete(t.busy, o)
				t.mu.Unlock()
				close(mine)
			}, nil
		}
		t.mu.Unlock()
		select {
		case <-other:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// locked reports whether an Attach or Detach is changing the owner's endpoint.
func (t *table) locked(o ipam.Owner) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, ok := t.busy[o]
	return ok
}

// get returns a copy of the owner's endpoint.
func (t *table) get(o ipam.Owner) (endpoint, bool) { return lookup(t, t.byOwner, o) }

// at returns a copy of the endpoint with the given host link.
func (t *table) at(index int) (endpoint, bool) { return lookup(t, t.byIndex, index) }

// byAddress returns a copy of the endpoint that has the address.
func (t *table) byAddress(a netip.Addr) (endpoint, bool) { return lookup(t, t.byAddr, a) }

// bridgePort returns a copy of the bridge's port whose container has the MAC address.
func (t *table) bridgePort(mac net.HardwareAddr) (endpoint, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, ep := range t.byOwner {
		if !ep.Routed && bytes.Equal(ep.MAC, mac) {
			return *ep, true
		}
	}
	return endpoint{}, false
}

// lookup returns a copy of the endpoint that one of t's maps has for a key.
func lookup[K comparable](t *table, eps map[K]*endpoint, key K) (endpoint, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	ep, ok := eps[key]
	if !ok {
		return endpoint{}, false
	}
	return *ep, true
}

// put adds or replaces an owner's endpoint.
func (t *table) put(ep endpoint) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old, ok := t.byOwner[ep.Owner]; ok {
		t.remove(old)
	}
	t.enter(&ep)
}

// enter and remove change the maps; t.mu is held.
func (t *table) enter(ep *endpoint) {
	t.byOwner[ep.Owner], t.byIndex[ep.HostIndex], t.byAddr[ep.Addr] = ep, ep, ep
	delete(t.stale, ep.Addr)
}

func (t *table) remove(ep *endpoint) {
	if t.byIndex[ep.HostIndex] == ep {
		delete(t.byIndex, ep.HostIndex)
	}
	if t.byOwner[ep.Owner] == ep {
		delete(t.byOwner, ep.Owner)
	}
	if t.byAddr[ep.Addr] == ep {
		delete(t.byAddr, ep.Addr)
		t.markStaleLocked(ep.Addr, &staleAddr{owner: ep.Owner})
	}
}

// change calls fn on the endpoint with the given host link, if there is one.
func (t *table) change(index int, fn func(*endpoint)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if ep, ok := t.byIndex[index]; ok {
		fn(ep)
	}
}

// drop forgets the endpoint with the given host link and wakes who waits for its end.
func (t *table) drop(index int) (endpoint, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c, ok := t.gone[index]; ok {
		close(c)
		delete(t.gone, index)
	}
	ep, ok := t.byIndex[index]
	if !ok {
		return endpoint{}, false
	}
	t.remove(ep)
	return *ep, true
}

// watch returns a channel that drop(index) closes.
func (t *table) watch(index int) <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	c, ok := t.gone[index]
	if !ok {
		c = make(chan struct{})
		t.gone[index] = c
	}
	return c
}

// all returns copies of all endpoints in the order of their addresses.
func (t *table) all() []endpoint {
	t.mu.Lock()
	defer t.mu.Unlock()
	eps := make([]endpoint, 0, len(t.byOwner))
	for _, ep := range t.byOwner {
		eps = append(eps, *ep)
	}
	slices.SortFunc(eps, func(a, b endpoint) int { return a.Addr.Compare(b.Addr) })
	return eps
}

// within counts the endpoints that use up a network's capacity: those of its subnet, or of the bridge.
func (t *table) within(w localNetwork) (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, ep := range t.byOwner {
		if ep.Routed == w.routed && (!w.routed || w.Subnet.Contains(ep.Addr)) {
			n++
		}
	}
	return n
}

// any reports whether match is true for an endpoint. It is called with t.mu held.
func (t *table) any(match func(*endpoint) bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, ep := range t.byOwner {
		if match(ep) {
			return true
		}
	}
	return false
}

func (t *table) len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.byOwner)
}

// merge enters the endpoints among all of the host's links.
func (t *table) merge(links []nlx.Link) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range links {
		ep, ok := endpointOf(l)
		if !ok {
			continue
		}
		known, ok := t.byOwner[ep.Owner]
		switch _, busy := t.busy[ep.Owner]; {
		case ok && known.HostIndex == ep.HostIndex:
			known.HostIfname, known.Up = ep.HostIfname, ep.Up
		case !ok && !busy:
			t.enter(&ep)
		}
	}
}

// endpoints returns the endpoints among links, with what is known of them, in the
// order of their addresses.
func (t *table) endpoints(links []nlx.Link) []Endpoint {
	t.mu.Lock()
	defer t.mu.Unlock()
	var eps []Endpoint
	for _, l := range links {
		ep, ok := endpointOf(l)
		if !ok {
			continue
		}
		if known, ok := t.byIndex[l.Index]; ok && known.Owner == ep.Owner {
			ep = *known
		}
		eps = append(eps, ep.Endpoint)
	}
	slices.SortFunc(eps, func(a, b Endpoint) int { return a.Addr.Compare(b.Addr) })
	return eps
}

// reset forgets everything.
func (t *table) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.byOwner)
	clear(t.byIndex)
	clear(t.byAddr)
}

// isOurLink reports whether a link is a host end or the bridge.
func (t *table) isOurLink(l nlx.Link) bool {
	_, ours := t.at(l.Index)
	return ours || l.Group == linkGroup
}
