// Package listening decides whether a program listens on a port, and explains a closed port. `stellar trace`,
// `stellar port ls` and the check of an external service all report this one finding. The package does no I/O.
package listening

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/dnsrelay"
)

// maxListed is the maximum number of sockets or ports that a message lists.
const maxListed = 8

// Port is a port of a container or a host on which a program should listen.
type Port struct {
	Owner    string // the container or the node, as a message names it
	Protocol string // "tcp" or "udp"
	Number   uint16
	// Addresses are the destinations with which the packets can arrive. There is at least one, and all are of one family.
	Addresses []netip.Addr
}

// Result is what the sockets say about a Port.
type Result struct {
	Socket  netip.AddrPort // the socket that takes the packets; zero if the port is closed
	Finding cause.Finding  // why the port is closed, with the code port-closed; zero if it is open
	// OtherPorts are the sorted ports that clients could use instead. It is set only if no socket has the port.
	OtherPorts []uint16
}

// Evaluate compares the port with the local addresses of its owner's listening sockets.
func (p Port) Evaluate(sockets []netip.AddrPort) Result {
	var atPort []netip.AddrPort
	var otherPorts []uint16
	for _, s := range sockets {
		s = netip.AddrPortFrom(s.Addr().Unmap(), s.Port())
		switch isReachable := p.arrivesAt(s.Addr()); {
		case s.Addr() == dnsrelay.Resolver.Addr(): // The socket is Docker's or Stellar's, and not the program's.
		case s.Port() == p.Number && isReachable:
			return Result{Socket: s}
		case s.Port() == p.Number:
			atPort = append(atPort, s)
		case isReachable:
			otherPorts = append(otherPorts, s.Port())
		}
	}
	if len(atPort) > 0 {
		fix := "configure the program to listen on " + p.wildcard().String()
		return closed(fix, "the program listens only on "+List(atPort))
	}
	message := fmt.Sprintf("no program of %s listens on port %d/%s", p.Owner, p.Number, p.Protocol)
	if len(otherPorts) == 0 {
		return closed("start the program, or compare the port with its configuration", message)
	}
	otherPorts = slices.Compact(slices.Sorted(slices.Values(otherPorts)))
	message += "; clients can connect only at port " + list(otherPorts)
	result := closed("connect to a port on which the program listens", message)
	result.OtherPorts = otherPorts
	return result
}

// arrivesAt reports whether a socket with the given local address gets the packets. A socket at :: also takes IPv4,
// unless its program has switched that off, which the address does not show.
func (p Port) arrivesAt(local netip.Addr) bool {
	return local == p.wildcard().Addr() || local == netip.IPv6Unspecified() || slices.Contains(p.Addresses, local)
}

func (p Port) wildcard() netip.AddrPort {
	if p.Addresses[0].Is6() {
		return netip.AddrPortFrom(netip.IPv6Unspecified(), p.Number)
	}
	return netip.AddrPortFrom(netip.IPv4Unspecified(), p.Number)
}

func closed(fix, message string) Result {
	return Result{Finding: cause.Finding{Code: cause.PortClosed, Message: message, Mend: fix}}
}

// List formats sockets for a message.
func List(sockets []netip.AddrPort) string {
	return list(slices.Compact(slices.SortedFunc(slices.Values(sockets), netip.AddrPort.Compare)))
}

func list[T netip.AddrPort | uint16](items []T) string {
	var names []string
	for _, item := range items[:min(len(items), maxListed)] {
		names = append(names, fmt.Sprint(item))
	}
	if len(items) > maxListed {
		names = append(names, "…")
	}
	return strings.Join(names, ", ")
}
