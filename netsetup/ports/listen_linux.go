package ports

import (
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/procfs"
)

// unused reports whether no socket of the host has the port. It binds the port for a moment,
// without listening: to read all sockets takes tens of milliseconds. Where that is refused, a
// client's socket may be the reason, and listened tells. The thread must be in the host's
// network namespace.
func unused(p publish.Port) bool {
	kind := unix.SOCK_STREAM
	if p.Protocol == unix.IPPROTO_UDP {
		kind = unix.SOCK_DGRAM
	}
	fd, err := unix.Socket(unix.AF_INET, kind|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	at := &unix.SockaddrInet4{Port: int(p.HostPort)}
	if p.Host.IsValid() {
		at.Addr = p.Host.As4()
	}
	err = unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_FREEBIND, 1) // the address may come later
	if err == nil && kind == unix.SOCK_STREAM {                    // connections that have ended do not count
		err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
	}
	return err == nil && unix.Bind(fd, at) == nil
}

// listened says which program of the host listens at one of the ports. resolvers are those
// of publish.LocalResolvers.
func listened(ports []publish.Port, resolvers []netip.AddrPort) error {
	wanted := map[place][]publish.Port{}
	for _, p := range ports {
		at := place{p.Protocol, p.HostPort}
		wanted[at] = append(wanted[at], p)
	}
	for table, protocol := range map[string]uint8{"tcp": unix.IPPROTO_TCP, "tcp6": unix.IPPROTO_TCP, "udp": unix.IPPROTO_UDP, "udp6": unix.IPPROTO_UDP} {
		for s, err := range procfs.Sockets(table) {
			if err != nil {
				return fmt.Errorf("who listens on the host: %w", err)
			}
			if protocol == unix.IPPROTO_TCP && s.State != procfs.Listening || s.State == procfs.Established {
				continue
			}
			for _, p := range wanted[place{protocol, s.Local.Port()}] {
				if !p.Covers(s.Local, resolvers) {
					continue
				}
				program := procfs.SocketOwner(s.Inode)
				if publish.Reserves(program) {
					continue
				}
				if program == "" {
					program = "a program"
				}
				return &HeldError{Port: p, Program: program}
			}
		}
	}
	return nil
}
