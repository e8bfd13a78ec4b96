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

// resolveMAC returns the hardware address that has addr on an interface. With want, it asks that
// one alone. The kernel's neighbour table is of no use here: its entries outlive a move.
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
	c, err := net.DialUDP("udp4", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr, 9))) // sends nothing
	if err != nil {
		return netip.Addr{}, err
	}
	defer func() { _ = c.Close() }()
	local, err := netip.ParseAddrPort(c.LocalAddr().String())
	return local.Addr(), err
}
