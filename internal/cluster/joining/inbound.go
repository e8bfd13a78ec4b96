package joining

import "net/netip"

// sharedAddressSpace is the range of carrier-grade NATs (RFC 6598).
var sharedAddressSpace = netip.MustParsePrefix("100.64.0.0/10")

// expectsInbound reports whether the server should be able to connect to a joining node that has the address own.
// advertise is the node's setting of that name, and server is the HOST:PORT that the node has dialed. The result is
// false for the usual machine behind a NAT, which needs no warning.
func expectsInbound(own netip.Addr, advertise, server string) bool {
	hasPublicAddress := !own.IsPrivate() && !sharedAddressSpace.Contains(own)
	dialed, err := netip.ParseAddrPort(server)
	serverIsPrivate := err == nil && dialed.Addr().IsPrivate()
	return advertise != "" || hasPublicAddress || serverIsPrivate
}
