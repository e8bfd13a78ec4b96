package publish

import (
	"net/netip"
	"slices"
)

// DNSPort is the UDP and TCP port of DNS.
const DNSPort = 53

// LocalResolvers returns the addresses that stay with the host when a container publishes port 53 on all addresses.
// They are the stub addresses of systemd-resolved and, if it is valid, own, the address of Stellar's DNS server.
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

// Covers reports whether publishing p would divert the traffic of a host socket that listens at local with the same
// protocol and port. resolvers is the result of LocalResolvers. For a dual-stack port only IPv4 counts, because Stellar
// leaves the IPv6 side to a program that listens only there.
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
