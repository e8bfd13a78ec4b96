package dockernet

import (
	"net"
	"net/netip"

	"stellar.io/stellar/internal/base/versions"
)

// randomMACsSince is the first major version of Docker that gives containers random MAC addresses. Earlier versions
// use 02:42, followed by the container's IPv4 address.
const randomMACsSince = 28

// couldHavePicked reports whether Docker could have generated the MAC address for a container in the network n.
func (h host) couldHavePicked(address string, n network) bool {
	mac, err := net.ParseMAC(address)
	if err != nil || len(mac) != 6 {
		return false
	}
	if mac[0] == 0x02 && mac[1] == 0x42 && n.subnet().Contains(netip.AddrFrom4([4]byte(mac[2:]))) {
		return true
	}
	isLocalUnicast := mac[0]&0x03 == 0x02
	return versions.Major(h.info.ServerVersion) >= randomMACsSince && isLocalUnicast
}

// uncertainMACs returns the fixed MAC addresses in network n whose origin is unclear: either the user or Docker could
// have chosen them. The result is keyed by container name.
func (h host) uncertainMACs(n network) map[string]string {
	macs := map[string]string{}
	for _, c := range h.members(n) {
		if mac := c.endpoints[h.endpointKey(c, n)].fixedMAC; h.couldHavePicked(mac, n) {
			macs[c.name] = mac
		}
	}
	return macs
}
