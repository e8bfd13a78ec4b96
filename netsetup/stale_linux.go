package netsetup

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/ipam"
)

// An address is stale from the end of its endpoint or lease until flushStale has deleted its conntrack entries.
//
// To find those entries, the kernel walks its whole conntrack table, which costs more than an attach even if the table is
// empty. Run therefore flushes all stale addresses together. Only a container that takes over a stale address, or one of
// its ports, waits for a flush, and that flush covers no other address.

// flushStaleEvery is the longest time for which an address stays stale.
const flushStaleEvery = 5 * time.Second

// MarkStale reports that an owner has stopped using an address. It does not block.
//
// The Network notices by itself when an endpoint ends. It cannot know about leases that never have an endpoint, or about
// endpoints that ended before this process started.
func (n *Network) MarkStale(o ipam.Owner, a netip.Addr) {
	n.table.markStale(a, &staleAddr{owner: o, translated: dockerstate.IsBridgeName(o.Interface)})
}

// TakeOver returns when no other owner's conntrack entries are left for the address. It costs nothing unless the address
// is stale. Attach calls it; call it also before an address is used without an endpoint.
func (n *Network) TakeOver(o ipam.Owner, addr netip.Addr) {
	stale := n.table.staleWhere(func(a netip.Addr, _ *staleAddr) bool { return a == addr })
	if s := stale[addr]; s == nil || s.owner != o || s.translated {
		n.links.flushStale(stale)
		return
	}
	// The owner keeps its own connections, for example when a lost link is replaced.
	n.links.deleteStaleHostEntries(stale)
	n.table.unmarkStale(stale)
}

// takeOverPorts flushes the other stale addresses that have published one of the ports. An outgoing connection that was
// masqueraded to such a port would otherwise keep receiving its peer's packets.
func (ls *endpointLinks) takeOverPorts(addr netip.Addr, ports []publish.Port) {
	isWanted := func(p publish.Port) bool { return slices.ContainsFunc(ports, p.Overlaps) }
	ls.flushStale(ls.table.staleWhere(func(a netip.Addr, s *staleAddr) bool {
		return a != addr && slices.ContainsFunc(s.ports, isWanted)
	}))
}

// keepFlushing flushes all stale addresses at once, then periodically, and once more when ctx ends.
func (ls *endpointLinks) keepFlushing(ctx context.Context) {
	// An Attach that replaces its owner's link leaves the address stale for a moment.
	isIdle := func(_ netip.Addr, s *staleAddr) bool { return !ls.table.locked(s.owner) }
	flush := func() { ls.flushStale(ls.table.staleWhere(isIdle)) }
	flush()
	for ctx.Err() == nil {
		chans.Wait(ctx, chans.NextTick(flushStaleEvery))
		flush()
	}
}

// flushStale deletes the conntrack and host entries of stale addresses. Calls may overlap, so that a start never waits
// for Run's flush. There is no retry after a failure; the remaining entries expire.
func (ls *endpointLinks) flushStale(stale map[netip.Addr]*staleAddr) {
	if len(stale) == 0 {
		return
	}
	ls.deleteStaleHostEntries(stale)
	if err := ls.deleteFlows(stale); err != nil {
		ls.log.Warn("cannot delete the conntrack entries of unused addresses", "addresses", len(stale), "err", brief(err))
	}
	ls.table.unmarkStale(stale)
}

// deleteFlows deletes the conntrack entries of stale addresses and of their IPv6 counterparts.
func (ls *endpointLinks) deleteFlows(stale map[netip.Addr]*staleAddr) error {
	var sources, destinations []netip.Addr
	for a, s := range stale {
		if s.translated {
			destinations = append(destinations, a)
		} else {
			sources = append(sources, a)
		}
	}
	c, err := nlx.Dial(ls.hostNS(), unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer c.Close()
	// An address may get a new user during the dump, whose connections must stay.
	prefix := ls.v6.rulesPrefix()
	isStillStale := func(a netip.Addr) bool { return ls.table.isStale(unmapped(prefix, a)) }
	_, err = c.DeleteFlows(slices.Concat(sources, ls.ipv6Counterparts(sources)), destinations, isStillStale)
	return err
}

// deleteStaleHostEntries calls deleteHostEntries once for each stale address. Docker's sync handles translated addresses.
func (ls *endpointLinks) deleteStaleHostEntries(stale map[netip.Addr]*staleAddr) {
	for a, s := range stale {
		if !s.translated {
			s.hostEntries.Do(func() { ls.deleteHostEntries(a) })
		}
	}
}

// deleteHostEntries deletes what the host has for an address apart from its link and connections: the fast path's
// entry, the bridge's neighbour entries, and the IPv6 route. After a failure, the audit deletes them.
func (ls *endpointLinks) deleteHostEntries(a netip.Addr) {
	fastErr := ls.fast.refresh(a, nil)
	ls.v6.endpoints.RLock() // Wait for a repair that still knows the endpoint.
	defer ls.v6.endpoints.RUnlock()
	bridge, addrs := ls.node.bridge, []netip.Addr{a}
	err := ls.withConn(func(c *nlx.Conn) error { // The entries of routed endpoints go with their links.
		return errors.Join(bridge.deleteNeighbours(c, addrs), deleteHostEntries(c, bridge.ifindex(), ls.ipv6Counterparts(addrs)...))
	})
	if err := errors.Join(fastErr, err); err != nil {
		ls.log.Warn("cannot delete the neighbour entries of an unused address", "address", a, "err", err)
	}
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
