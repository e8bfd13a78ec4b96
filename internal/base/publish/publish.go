// Package publish is the notation of published ports: 8080:80, 53:53/udp,
// 127.0.0.1:5432:5432, [::]:80:80, private:6379:6379, 8000-8010:8000-8010, and without a fixed
// host port 80, 127.0.0.1::80, 8000-8010:80. It is pure.
package publish

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/ula"
)

// Port is one port of this host that leads to one of a container.
type Port struct {
	Protocol  uint8      // unix.IPPROTO_TCP or IPPROTO_UDP
	Host      netip.Addr // an address of the host; zero: all those of Family
	Family    Family     // Both if Host or Private is set
	Private   bool       // only clients with private addresses reach it; Host is zero then
	HostPort  uint16
	Container uint16
	Last      uint16 // not zero: any host port from HostPort to Last will do; see Dynamic
}

// Family limits a port at all addresses to one IP version.
type Family uint8

// The families of 80:80, 0.0.0.0:80:80 and [::]:80:80.
const (
	Both Family = iota
	IPv4
	IPv6
)

// Address returns Host, 0.0.0.0 or :: for all addresses of one family, and zero for those of both.
func (p Port) Address() netip.Addr {
	switch p.Family {
	case IPv4:
		return netip.IPv4Unspecified()
	case IPv6:
		return netip.IPv6Unspecified()
	}
	return p.Host
}

// WithAddress is the inverse of Address.
func (p Port) WithAddress(a netip.Addr) Port {
	p.Host, p.Family = netip.Addr{}, Both
	switch {
	case !a.IsUnspecified():
		p.Host = a
	case a.Is4():
		p.Family = IPv4
	default:
		p.Family = IPv6
	}
	return p
}

// ServesIPv4 reports whether the port is for IPv4 clients.
func (p Port) ServesIPv4() bool { return !p.Address().Is6() }

// ServesIPv6 reports whether the port is for IPv6 clients. One at ::1 is not: the kernel cannot
// forward from there.
func (p Port) ServesIPv6() bool { return !p.Address().Is4() && !p.Host.IsLoopback() }

// Who can reach a port.
const (
	Anyone  = "anyone"  // who reaches the host
	Private = "private" // clients with private addresses
	Host    = "host"    // programs of the host
)

// PrivateRanges returns the ranges whose clients reach a private port: those of RFC 1918, 6598, 3927 and 4193.
func PrivateRanges(f Family) (ranges []netip.Prefix) {
	if f != IPv6 {
		for _, text := range []string{"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "169.254.0.0/16"} {
			ranges = append(ranges, netip.MustParsePrefix(text))
		}
	}
	if f != IPv4 {
		ranges = append(ranges, ula.Range)
	}
	return ranges
}

// IsPrivate reports whether an address is in PrivateRanges.
func IsPrivate(a netip.Addr) bool {
	return slices.ContainsFunc(PrivateRanges(Both), func(p netip.Prefix) bool { return p.Contains(a) })
}

// Reach says who can reach the port: Anyone, Private or Host.
func (p Port) Reach() string {
	switch {
	case p.Private:
		return Private
	case p.Host.IsLoopback():
		return Host
	}
	return Anyone
}

// Overlaps reports whether a packet could be for both. A dynamic port overlaps none.
func (p Port) Overlaps(q Port) bool {
	return !p.Dynamic() && !q.Dynamic() && p.Protocol == q.Protocol && p.HostPort == q.HostPort &&
		(p.Host == q.Host || !p.Host.IsValid() || !q.Host.IsValid()) &&
		(p.ServesIPv4() && q.ServesIPv4() || p.ServesIPv6() && q.ServesIPv6())
}

// String is the port as Parse reads it, always with the protocol.
func (p Port) String() string { return Range{p, 1}.String() }

// place is what stands before the port of the host.
func (p Port) place() string {
	switch a := p.Address(); {
	case p.Private:
		return Private + ":"
	case a.Is6():
		return "[" + a.String() + "]:"
	case a.Is4():
		return a.String() + ":"
	}
	return ""
}

// ProtocolName is "tcp" or "udp".
func (p Port) ProtocolName() string {
	if p.Protocol == unix.IPPROTO_UDP {
		return "udp"
	}
	return "tcp"
}

// Equal reports whether two lists publish the same, in whatever order.
func Equal(a, b []Port) bool {
	if slices.Equal(a, b) { // as Parse sorts them
		return true
	}
	return len(a) == len(b) && !slices.ContainsFunc(a, func(p Port) bool { return !slices.Contains(b, p) })
}
