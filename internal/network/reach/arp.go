package reach

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	arpRequests = 3
	arpInterval = 150 * time.Millisecond
	arpSize     = 28
)

// arpHeader begins each ARP packet for IPv4 on Ethernet. The last byte of the operation follows.
const arpHeader = "\x00\x01\x08\x00\x06\x04\x00"

const arpRequest, arpReply = 1, 2

var errNoARPReply = errors.New("no ARP reply")

// arp returns the hardware address that has addr on an interface. With want, it asks that one
// alone. The kernel's neighbour table is of no use here: its entries outlive a move.
func arp(ctx context.Context, index int, addr netip.Addr, want net.HardwareAddr) (net.HardwareAddr, error) {
	source, err := sourceFor(addr)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("packet socket: %w", err)
	}
	socket := os.NewFile(uintptr(fd), "arp")
	defer func() { _ = socket.Close() }()
	to := unix.SockaddrLinklayer{Protocol: binary.NativeEndian.Uint16([]byte{0x08, 0x06}), Ifindex: index}
	if err := unix.Bind(fd, &to); err != nil {
		return nil, fmt.Errorf("bind packet socket: %w", err)
	}
	name, err := unix.Getsockname(fd)
	own, ok := name.(*unix.SockaddrLinklayer)
	if err != nil || !ok || own.Halen != 6 {
		return nil, errors.Join(fmt.Errorf("interface %d is not Ethernet", index), err)
	}
	request := slices.Concat([]byte(arpHeader), []byte{arpRequest}, own.Addr[:6], source.AsSlice(), make([]byte, 6), addr.AsSlice())
	to.Halen, to.Addr = 6, [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	copy(to.Addr[:], want)
	for range arpRequests {
		if err := errors.Join(ctx.Err(), unix.Sendto(fd, request, 0, &to), socket.SetReadDeadline(time.Now().Add(arpInterval))); err != nil {
			return nil, fmt.Errorf("ARP request for %s: %w", addr, err)
		}
		var p [arpSize]byte
		for {
			n, err := socket.Read(p[:])
			if err != nil {
				break
			}
			mac := p[8:14]
			if n == arpSize && string(p[:7]) == arpHeader && p[7] == arpReply && bytes.Equal(p[14:18], addr.AsSlice()) && (want == nil || bytes.Equal(mac, want)) {
				return mac, nil
			}
		}
	}
	return nil, fmt.Errorf("%w from %s", errNoARPReply, addr)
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
