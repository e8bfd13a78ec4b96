// Package externalcheck finds out why an external service does not answer. It inspects the part of the path that lies
// behind the service's lease: the host's firewall, and the program or the device. `stellar check`, `trace` and
// `port ls` report its findings.
//
// The package runs in the agent of the service's node. judge.go is pure, and inspect_linux.go collects its facts.
package externalcheck

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/lan"
	"stellar.io/stellar/internal/network/external"
)

// facts describe one range of a service's ports. The range's first port stands for all of them.
type facts struct {
	node    string
	service external.Service
	ports   external.PortRange
	lease   netip.Addr
	// destination is the address to which the service's namespace translates.
	destination netip.Addr
	// refused and silent are the results of a TCP probe. Both are false for UDP, which is not probed.
	refused, silent bool
	// drop is the host's firewall rule that drops the packets, or nil.
	drop *firewall.Finding

	// bound holds the host's sockets at the port. It is valid only if knowsSockets is true.
	bound        []netip.AddrPort
	knowsSockets bool

	// macvlan is set if the device is silent because it is a container of this node; see ExplainMacvlan.
	macvlan cause.Finding
	// device is zero for a program of the host.
	device lan.Neighbour
}

// isRange reports whether there are several ports. A program may open the ports of a range on demand, so a closed
// port is no fault there.
func (f facts) isRange() bool { return f.ports.First != f.ports.Last }

func protocolName(r external.PortRange) string {
	if r.Protocol == unix.IPPROTO_UDP {
		return "udp"
	}
	return "tcp"
}
