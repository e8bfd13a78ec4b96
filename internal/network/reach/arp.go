package reach

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/internal/linux/arp"
)

const (
	arpRequests = 3
	arpInterval = 150 * time.Millisecond
)

var errNoARPReply = errors.New("no ARP reply")

// resolveMAC uses ARP to find the hardware address of addr on an interface. If want is set, the request is unicast to that
// address. The kernel's neighbour table is not used, because it keeps stale entries after a machine moves.
func resolveMAC(ctx context.Context, index int, addr netip.Addr, want net.HardwareAddr) (net.HardwareAddr, error) {
	source, err := sourceFor(addr)
	if err != nil {
		return nil, err
	}
	found, err := arp.Query{
		Index: index, Targets: []netip.Addr{addr}, From: source, To: want,
		Waits: slices.Repeat([]time.Duration{arpInterval}, arpRequests), First: true,
	}.WhoHas(ctx)
	if err != nil {
		return nil, err
	}
	if len(found[addr]) == 0 {
		return nil, fmt.Errorf("%w from %s", errNoARPReply, addr)
	}
	return net.ParseMAC(found[addr][0])
}

// sourceFor returns the address from which this host sends to addr.
func sourceFor(addr netip.Addr) (netip.Addr, error) {
	c, err := net.DialUDP("udp4", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr, 9))) // Connecting a UDP socket sends no packet.
	if err != nil {
		return netip.Addr{}, err
	}
	defer func() { _ = c.Close() }()
	local, err := netip.ParseAddrPort(c.LocalAddr().String())
	return local.Addr(), err
}
