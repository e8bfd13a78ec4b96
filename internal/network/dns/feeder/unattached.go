package feeder

import (
	"maps"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// appendUnattached appends the item of Update.Unattached for an address at which the zone has no host. It appends
// nothing unless a container holds a lease of that address. The caller holds zoneMu.
func (f *Feeder) appendUnattached(list []zone.Host, s *ipam.State, addr netip.Addr) []zone.Host {
	if f.overlay.own.covers(addr) { // The node knows its own leases without a leader too.
		if own := f.observed.unattached[addr]; own != nil {
			return append(list, own.host)
		}
		return list
	}
	l, _ := s.Lease(addr)
	if h, ok := zone.HolderOf(s, l); ok {
		return append(list, h)
	}
	return list
}

// allUnattached returns Update.Unattached for a whole zone with the given hosts. The caller holds zoneMu.
func (f *Feeder) allUnattached(s *ipam.State, hosts []zone.Host) (list []zone.Host) {
	addrs := map[netip.Addr]bool{}
	for addr := range (base{state: s}).addrs() {
		addrs[addr] = true
	}
	if f.observed != nil {
		for addr := range f.observed.unattached {
			addrs[addr] = true
		}
	}
	for i := range hosts {
		delete(addrs, hosts[i].Addr)
	}
	for addr := range addrs {
		list = f.appendUnattached(list, s, addr)
	}
	return list
}

// unattachedSince returns the addresses whose stopped containers differ from those in last, which may be nil.
func (o *observation) unattachedSince(last *observation) (changed []netip.Addr) {
	if last == nil {
		return slices.Collect(maps.Keys(o.unattached))
	}
	for addr := range last.unattached {
		if o.unattached[addr] == nil {
			changed = append(changed, addr)
		}
	}
	for addr, e := range o.unattached {
		if was := last.unattached[addr]; was == nil || !was.host.Equal(e.host) {
			changed = append(changed, addr)
		}
	}
	return changed
}
