package nlx

import (
	"net/netip"

	"golang.org/x/sys/unix"
)

// LookupNextHop returns the route by which an IPv4 address is reached as a next hop.
//
// If the address lies in the prefix of one of this host's links, the answer is the main table's route on that link. A
// VPN may route the same prefix, but it passes only the host's own packets. In all other cases, and if the main table
// puts the address on another Ethernet link or rejects it, the answer is that of LookupRoute.
func (c *Conn) LookupNextHop(addr netip.Addr) (Lookup, error) {
	answer, err := c.LookupRoute(Query{Dst: addr})
	if err != nil || answer.Type == unix.RTN_LOCAL || c.isOnEthernet(answer) {
		return answer, err
	}
	shared, err := c.linksWithPrefixOf(addr)
	if err != nil || len(shared) == 0 {
		return answer, err
	}
	routes, err := c.Routes()
	if err != nil {
		return Lookup{}, err
	}
	var best Route
	for _, r := range routes { // Among routes with the same prefix, the kernel lists the preferred one first.
		counts := shared[r.Index] || r.Type != unix.RTN_UNICAST
		if counts && r.Dst.Contains(addr) && r.Dst.Bits() > best.Dst.Bits() {
			best = r
		}
	}
	if best.Type != unix.RTN_UNICAST {
		return answer, nil
	}
	return Lookup{Route: best, Table: unix.RT_TABLE_MAIN, Diverted: answer.Index != best.Index}, nil
}

// isOnEthernet reports whether l is a route of the main table that leads to an Ethernet link without a gateway.
func (c *Conn) isOnEthernet(l Lookup) bool {
	if l.Table != unix.RT_TABLE_MAIN || l.Routed {
		return false
	}
	link, err := c.LinkByIndex(l.Index)
	return err == nil && link.EncapType == "ether"
}

// linksWithPrefixOf returns the indexes of the links that have an address whose prefix contains addr.
func (c *Conn) linksWithPrefixOf(addr netip.Addr) (map[int]bool, error) {
	addrs, err := c.Addrs()
	indexes := map[int]bool{}
	for _, a := range addrs {
		if a.Prefix.Contains(addr) {
			indexes[a.Index] = true
		}
	}
	return indexes, err
}
