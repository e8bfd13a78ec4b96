// Package publish is the notation of published ports: 8080:80, 53:53/udp,
// 127.0.0.1:5432:5432, private:6379:6379, 8000-8010:8000-8010, and without a fixed host
// port 80, 127.0.0.1::80, 8000-8010:80. It is pure.
package publish

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// Port is one port of this host that leads to one of a container.
type Port struct {
	Protocol  uint8      // unix.IPPROTO_TCP or IPPROTO_UDP
	Host      netip.Addr // IPv4 address of the host; zero: all of them
	Private   bool       // only clients with private addresses reach it; Host is zero then
	HostPort  uint16
	Container uint16
	Last      uint16 // not zero: any host port from HostPort to Last will do; see Dynamic
}

// Who can reach a port.
const (
	Anyone  = "anyone"  // who reaches the host
	Private = "private" // clients with private addresses
	Host    = "host"    // programs of the host
)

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
	return !p.Dynamic() && !q.Dynamic() && p.Protocol == q.Protocol && p.HostPort == q.HostPort && (p.Host == q.Host || !p.Host.IsValid() || !q.Host.IsValid())
}

// String is the port as Parse reads it, always with the protocol.
func (p Port) String() string { return Range{p, 1}.String() }

// place is what stands before the port of the host.
func (p Port) place() string {
	switch {
	case p.Private:
		return Private + ":"
	case p.Host.IsValid():
		return p.Host.String() + ":"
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
