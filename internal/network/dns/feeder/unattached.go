package feeder

import (
	"net/netip"

	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/dockerstate"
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

// isPlain reports whether the DNS server can answer a new container's queries before the container is in the zone. That
// is possible if the answers depend only on the container's network.
func isPlain(h zone.Host, e directory.Lease) bool {
	if !e.Known || e.Unusable || e.Multihomed {
		return false
	}
	// A Docker container's queries must always wait. The answers depend on its Host.FallbackNames, which are unknown
	// until the container is attached.
	isDocker := dockerstate.PlainNamespace(e.Owner.Namespace) == dockerstate.Namespace
	hasDNSSettings := len(h.Networks)+len(h.Links)+len(h.Resolvers)+len(h.FallbackNames) > 0
	prefersOwnNames := h.Project != "" || h.Namespace() != ipam.DefaultNamespace
	return !isDocker && !prefersOwnNames && !hasDNSSettings
}
