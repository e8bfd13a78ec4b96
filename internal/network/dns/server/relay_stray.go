package server

import (
	"net/netip"
	"slices"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
)

// This file hides stray containers from DNS. A stray container runs on the wrong machine: the data of its compose
// service is elsewhere. Stellar's zone omits such a container, but the local Docker still resolves its names. The
// server therefore removes the container's addresses from Docker's answers.

// strayAddrs returns the Docker-assigned addresses to hide from the client. They belong to stray containers, which run
// here although their compose service keeps its data on another machine. A client that connected to such a container
// would not see the service's data. The client's own addresses are never hidden.
func (s *Server) strayAddrs(client *control.Relay) (addrs []netip.Addr) {
	s.relays.mu.RLock()
	strays := slices.Clone(s.relays.strays)
	s.relays.mu.RUnlock()
	for _, stray := range strays {
		// Skip stopped containers. Their entries stay in the list for some seconds, and Docker may already have given
		// their addresses to other containers.
		isRunning := s.zone.Host(stray.Client).Owner == stray.Owner
		if isRunning && stray.Owner != client.Owner {
			isLost := func(addr netip.Addr) bool { return s.relays.hasLostAddr(stray.Owner, addr) }
			addrs = append(addrs, slices.DeleteFunc(slices.Clone(stray.StrayAddrs), isLost)...)
		}
	}
	return addrs
}

// withoutAddrs removes the A and AAAA records for addrs from a wire-format reply. A reply that loses all its records
// becomes NXDOMAIN.
func withoutAddrs(reply []byte, addrs []netip.Addr) []byte {
	if len(addrs) == 0 {
		return reply
	}
	var m dns.Msg
	// Pass a malformed reply through. Only Docker's own replies need filtering, and they are always well-formed.
	if m.Unpack(reply) != nil {
		return reply
	}
	before := len(m.Answer)
	m.Answer = slices.DeleteFunc(m.Answer, func(rr dns.RR) bool { return slices.Contains(addrs, zone.RecordAddr(rr)) })
	if len(m.Answer) == before {
		return reply
	}
	if len(m.Answer) == 0 {
		m.Rcode = dns.RcodeNameError
	}
	m.Compress = true
	filtered, err := m.Pack()
	if err != nil {
		return reply[:headerSize] // Keep the addresses hidden: send a bare header, which the client rejects.
	}
	return filtered
}
