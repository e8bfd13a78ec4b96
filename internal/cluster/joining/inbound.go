package joining

import "net/netip"

// sharedAddressSpace is the range of carrier-grade NATs (RFC 6598).
var sharedAddressSpace = netip.MustParsePrefix("100.64.0.0/10")

// expectsInbound reports whether a joining node is expected to be reachable from the server. It returns false for a
// typical machine behind a NAT, where a failed dial-back is normal and needs no warning.
//
// The arguments are the node's address, its "advertise" setting, and the server's HOST:PORT as the node dialed it.
func expectsInbound(own netip.Addr, advertise, server string) bool {
	hasPublicAddress := !own.IsPrivate() && !sharedAddressSpace.Contains(own)
	dialed, err := netip.ParseAddrPort(server)
	serverIsPrivate := err == nil && dialed.Addr().IsPrivate()
	return advertise != "" || hasPublicAddress || serverIsPrivate
}
