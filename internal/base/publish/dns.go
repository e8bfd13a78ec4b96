package publish

import (
	"net/netip"
	"slices"
)

// DNSPort is the UDP and TCP port of DNS.
const DNSPort = 53

// LocalResolvers returns the addresses of the host's own DNS resolvers. Queries to these addresses still reach the host
// even if a container publishes port 53 on all addresses.
//
// The list always contains the stub addresses of systemd-resolved. own is the address of Stellar's DNS server, and is
// included if it is valid.
func LocalResolvers(own netip.Addr) []netip.AddrPort {
	out := []netip.AddrPort{
		netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 53}), DNSPort),
		netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 54}), DNSPort),
	}
	if own.IsValid() {
		out = append(out, netip.AddrPortFrom(own, DNSPort))
	}
	return out
}

// Covers reports whether publishing p would divert traffic away from a listening socket on the host. local is the
// socket's address. The socket is assumed to have the same protocol and port number as p. resolvers is the result of
// LocalResolvers.
//
// If p is dual-stack, Covers considers only IPv4. A host program that listens only on IPv6 continues to receive its
// traffic.
func (p Port) Covers(local netip.AddrPort, resolvers []netip.AddrPort) bool {
	switch at := local.Addr(); {
	case !p.ServesIPv4() && (!p.ServesIPv6() || at.Is4()):
		return false
	case at.IsUnspecified():
		return true
	case p.Host.IsValid():
		return at == p.Host
	case p.Family == IPv6:
		return !at.IsLoopback() && !at.IsLinkLocalUnicast()
	default:
		return at.Is4() && !slices.Contains(resolvers, local)
	}
}
