package netsetup

import (
	"bytes"
	"net"
	"net/netip"

	"stellar.io/stellar/internal/linux/arp"
)

// announceMAC sends an ARP announcement if the endpoint's IP address previously had a different MAC address. This
// updates the ARP caches of the other containers on the bridge. Flooding is disabled on the bridge, so a separate
// packet is sent to each port.
func (ls *endpointLinks) announceMAC(ep Endpoint) error {
	if ep.Routed || !ls.table.noteMAC(ep.Addr, ep.MAC) {
		return nil
	}
	var ports []int
	for _, other := range ls.table.all() {
		if !other.Routed && other.Addr != ep.Addr {
			ports = append(ports, other.HostIndex)
		}
	}
	return ls.inHost(func() error { return arp.Announce(ep.Addr, ep.MAC, ports) })
}

// noteMAC records the MAC address that neighbours have cached for an address, and reports whether it has changed.
func (t *table) noteMAC(a netip.Addr, mac net.HardwareAddr) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	last, ok := t.ownMACs[a]
	if !ok {
		last = MACFor(a)
	}
	t.ownMACs[a] = mac
	if bytes.Equal(mac, MACFor(a)) {
		delete(t.ownMACs, a)
	}
	return !bytes.Equal(last, mac)
}
