package netsetup

import (
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// flushStaleEvery is the longest time for which an unused address keeps its conntrack entries.
const flushStaleEvery = 5 * time.Second

// staleAddrs holds the addresses whose endpoints are gone, but whose conntrack and neighbour entries may still exist.
//
// To find an address's connections, the kernel walks its whole conntrack table. That takes milliseconds even if the table
// is empty, which is more than an attach costs. Run therefore flushes all stale addresses together, periodically. They
// are flushed at once before one of them is used again, and before a port is published.
type staleAddrs struct {
	flushing sync.Mutex // held during a flush

	mu    sync.Mutex          // guards addrs
	addrs map[netip.Addr]bool // An address stays here until its flush has ended.
}

func (s *staleAddrs) add(a netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.addrs == nil {
		s.addrs = make(map[netip.Addr]bool)
	}
	s.addrs[a] = true
}

func (s *staleAddrs) has(a netip.Addr) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.addrs[a]
}

func (s *staleAddrs) list() []netip.Addr {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.addrs))
}

func (s *staleAddrs) remove(addrs []netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range addrs {
		delete(s.addrs, a)
	}
}

// MarkStale schedules the deletion of a released address's conntrack and neighbour entries. It does not block.
//
// Detach does the same, but is not enough: a namespace that dies takes its link along, and some addresses never have a link.
func (n *Network) MarkStale(a netip.Addr) { n.links.stale.add(a) }

// FlushIfStale returns when the entries of the address's previous user are gone. It costs nothing unless the address was
// detached or released within flushStaleEvery. Attach calls it; call it also before an address is used in another way.
func (n *Network) FlushIfStale(a netip.Addr) {
	if !n.links.stale.has(a) {
		return
	}
	n.links.stale.flushing.Lock()
	defer n.links.stale.flushing.Unlock()
	if n.links.stale.has(a) { // Another flush may have covered the address meanwhile.
		n.links.flushStaleLocked()
	}
}

// flushStale deletes the entries of all stale addresses.
func (ls *endpointLinks) flushStale() {
	ls.stale.flushing.Lock()
	defer ls.stale.flushing.Unlock()
	ls.flushStaleLocked()
}

// flushStaleLocked does not retry after a failure, because the addresses may have new users by then. The remaining
// entries expire.
func (ls *endpointLinks) flushStaleLocked() {
	stale := ls.stale.list()
	defer ls.stale.remove(stale)
	unused := slices.DeleteFunc(slices.Clone(stale), func(a netip.Addr) bool {
		_, attached := ls.table.byAddress(a)
		return attached
	})
	if len(unused) == 0 {
		return
	}
	if err := errors.Join(ls.deleteHostEntries(unused...), ls.deleteFlows(unused)); err != nil {
		ls.log.Warn("cannot flush the conntrack and neighbour entries of released addresses", "addresses", len(unused), "err", brief(err))
	}
}

// deleteHostEntries deletes what the host has for addresses apart from their links and connections: the fast path's
// entries, the bridge's neighbour entries, and the IPv6 routes. That is cheap, so Detach does not defer it.
func (ls *endpointLinks) deleteHostEntries(addrs ...netip.Addr) error {
	var errs []error
	for _, a := range addrs {
		errs = append(errs, ls.fast.refresh(a, nil))
	}
	ls.v6.endpoints.RLock() // Wait for a repair that still knows the endpoints.
	defer ls.v6.endpoints.RUnlock()
	bridge := ls.node.bridge
	err := ls.withConn(func(c *nlx.Conn) error { // The entries of routed endpoints go with their links.
		return errors.Join(bridge.deleteNeighbours(c, addrs), deleteHostEntries(c, bridge.ifindex(), ls.ipv6Counterparts(addrs)...))
	})
	return errors.Join(append(errs, err)...)
}

// ipv6Counterparts returns the IPv6 counterparts of addresses, or nothing while IPv6 is off.
func (ls *endpointLinks) ipv6Counterparts(addrs []netip.Addr) (addrs6 []netip.Addr) {
	if prefix := ls.v6.rulesPrefix(); prefix.IsValid() {
		for _, a := range addrs {
			addrs6 = append(addrs6, prefix.Addr(a))
		}
	}
	return addrs6
}

// deleteFlows deletes the conntrack entries of addresses and of their IPv6 counterparts.
func (ls *endpointLinks) deleteFlows(addrs []netip.Addr) error {
	c, err := nlx.Dial(ls.hostNS(), unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.DeleteFlows(slices.Concat(addrs, ls.ipv6Counterparts(addrs)))
	return err
}
