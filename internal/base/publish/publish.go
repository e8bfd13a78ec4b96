// Package publish parses and formats published ports, such as 8080:80, 53:53/udp, 127.0.0.1:5432:5432, [::]:80:80,
// private:6379:6379 and 8000-8010:8000-8010. The forms 80, 127.0.0.1::80 and 8000-8010:80 let Stellar pick the host
// port.
//
// The package does no I/O. The agent, the CLI and the CNI plugins use it. Start reading at Port in publish.go.
package publish

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/ula"
)

// Port maps one port of this host to one port of a container.
type Port struct {
	Protocol  uint8      // unix.IPPROTO_TCP or IPPROTO_UDP
	Host      netip.Addr // a host address, or zero for all addresses of Family
	Family    Family     // Both if Host or Private is set
	Private   bool       // accept only clients with private addresses; Host must be zero
	HostPort  uint16
	Container uint16
	Last      uint16 // if non-zero, the host port is picked from HostPort to Last; see Dynamic
}

// Family restricts a port that is published on all addresses to one IP version.
type Family uint8

// The address families. A port's notation selects the family: 80:80 means Both, 0.0.0.0:80:80 means IPv4, and
// [::]:80:80 means IPv6.
const (
	Both Family = iota
	IPv4
	IPv6
)

// Address returns the address on which the port is published. That is 0.0.0.0 or :: for all addresses of one family,
// and the zero Addr for all addresses of both families.
func (p Port) Address() netip.Addr {
	switch p.Family {
	case IPv4:
		return netip.IPv4Unspecified()
	case IPv6:
		return netip.IPv6Unspecified()
	}
	return p.Host
}

// WithAddress returns a copy of p whose Address is a.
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

// ServesIPv6 reports whether the port accepts IPv6 clients. It is false for a port on ::1, because the kernel cannot
// forward from that address.
func (p Port) ServesIPv6() bool { return !p.Address().Is4() && !p.Host.IsLoopback() }

// The results of Port.Reach.
const (
	Anyone  = "anyone"  // any client that can reach the host
	Private = "private" // clients with private addresses
	Host    = "host"    // only programs on the host
)

// PrivateRanges returns the client ranges that may connect to a private port, as defined in RFC 1918, 6598, 3927 and 4193.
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

// Overlaps reports whether one packet could match both ports. A dynamic port never overlaps another port.
func (p Port) Overlaps(q Port) bool {
	if p.Dynamic() || q.Dynamic() {
		return false
	}
	if p.Protocol != q.Protocol || p.HostPort != q.HostPort {
		return false
	}
	addressesOverlap := p.Host == q.Host || !p.Host.IsValid() || !q.Host.IsValid()
	familiesOverlap := p.ServesIPv4() && q.ServesIPv4() || p.ServesIPv6() && q.ServesIPv6()
	return addressesOverlap && familiesOverlap
}

// String formats the port in the syntax of Parse, and always includes the protocol.
func (p Port) String() string { return Range{p, 1}.String() }

// place returns the text that precedes the host port, such as "127.0.0.1:" or "private:".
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

// Equal reports whether two lists contain the same ports, in any order.
func Equal(a, b []Port) bool {
	if slices.Equal(a, b) { // This is the common case, because Parse sorts its result.
		return true
	}
	return len(a) == len(b) && !slices.ContainsFunc(a, func(p Port) bool { return !slices.Contains(b, p) })
}
