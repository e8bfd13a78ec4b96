package feeder

import (
	"net/netip"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// appendUnattached appends the item of Update.Unattached for an address at which the zone has no host. It appends
// nothing unless a container holds a lease of that address.
func appendUnattached(list []zone.Host, s *ipam.State, addr netip.Addr) []zone.Host {
	l, leased := s.Lease(addr)
	if !leased || l.State == ipam.Cooling {
		return list
	}
	if node, ok := s.Node(l.Node); !ok || node.Removed {
		return list
	}
	if h, ok := zone.NewHost(l, s.Service(l), s.LeaseNames(l)); ok {
		return append(list, h)
	}
	return list
}

// allUnattached returns Update.Unattached for a whole zone with the given hosts.
func allUnattached(s *ipam.State, hosts []zone.Host) (list []zone.Host) {
	isAttached := make(map[netip.Addr]bool, len(hosts))
	for i := range hosts {
		isAttached[hosts[i].Addr] = true
	}
	for addr := range (base{state: s}).addrs() {
		if !isAttached[addr] {
			list = appendUnattached(list, s, addr)
		}
	}
	return list
}
