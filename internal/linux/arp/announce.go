package arp

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"golang.org/x/sys/unix"
)

// Announce broadcasts a gratuitous ARP request for addr and mac on each interface. Receivers update an existing
// neighbour entry, but do not create one. Interfaces that are gone or down are skipped. Announce needs CAP_NET_RAW, and
// takes a few milliseconds to close its socket.
func Announce(addr netip.Addr, mac net.HardwareAddr, indexes []int) error {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return fmt.Errorf("packet socket: %w", err)
	}
	defer func() { _ = unix.Close(fd) }() // nothing is buffered
	packet := request(mac, addr, addr)
	var errs []error
	for _, index := range indexes {
		to := unix.SockaddrLinklayer{
			Protocol: binary.NativeEndian.Uint16([]byte{0x08, 0x06}), Ifindex: index, Halen: 6, Addr: [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
		}
		// A veth whose peer is down refuses the packet with ENOBUFS.
		err := unix.Sendto(fd, packet, 0, &to)
		goneOrDown := errors.Is(err, unix.ENXIO) || errors.Is(err, unix.ENETDOWN) || errors.Is(err, unix.ENOBUFS)
		if err != nil && !goneOrDown {
			errs = append(errs, fmt.Errorf("announce %s on interface %d: %w", addr, index, err))
		}
	}
	return errors.Join(errs...)
}
