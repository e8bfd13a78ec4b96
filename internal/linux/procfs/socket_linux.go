package procfs

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
)

// States of a socket, of the kernel's tcp_states.h; UDP uses them, too: one that is
// connected is established.
const (
	Established = 0x01
	Listening   = 0x0a
)

// Socket is one of a network namespace.
type Socket struct {
	Local, Remote netip.AddrPort
	State         uint8
	Inode         string
}

// Sockets yields the sockets of the calling thread's network namespace from one table: tcp,
// tcp6, udp or udp6. IPv4-mapped addresses are unmapped. A table that the kernel lacks is empty.
func Sockets(table string) iter.Seq2[Socket, error] {
	// /proc/net would show the namespace of the main thread.
	return socketsOf("/proc/thread-self", table)
}

// socketsOf is Sockets for the network namespace of the thread or process with the given directory under /proc.
func socketsOf(dir, table string) iter.Seq2[Socket, error] {
	return func(yield func(Socket, error) bool) {
		lines, err := readTable(dir, table)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			yield(Socket{}, err)
			return
		}
		for _, l := range lines {
			s := Socket{
				Local: addrPort(l.LocalAddr, l.LocalPort), Remote: addrPort(l.RemAddr, l.RemPort),
				State: uint8(l.St), Inode: strconv.FormatUint(l.Inode, 10),
			}
			if !yield(s, nil) {
				return
			}
		}
	}
}

func readTable(dir, table string) (procfs.NetTCP, error) {
	thread, err := procfs.NewFS(dir)
	if err != nil {
		return nil, err
	}
	switch table {
	case "tcp":
		//lint:ignore SA1019 the suggested sock_diag needs a kernel module that /proc does not
		return thread.NetTCP()
	case "tcp6":
		//lint:ignore SA1019 the suggested sock_diag needs a kernel module that /proc does not
		return thread.NetTCP6()
	case "udp":
		lines, err := thread.NetUDP()
		return procfs.NetTCP(lines), err
	case "udp6":
		lines, err := thread.NetUDP6()
		return procfs.NetTCP(lines), err
	}
	return nil, fmt.Errorf("unknown socket table %q", table)
}

func addrPort(ip net.IP, port uint64) netip.AddrPort {
	addr, _ := netip.AddrFromSlice(ip) // the parser returns 4 or 16 bytes
	return netip.AddrPortFrom(addr.Unmap(), uint16(port))
}

// SocketOwner names the process that has a socket, as "nginx (pid 12)"; "": nobody was found.
func SocketOwner(inode string) string {
	fds, err := filepath.Glob("/proc/[0-9]*/fd/*")
	if err != nil {
		return ""
	}
	for _, fd := range fds {
		if to, err := os.Readlink(fd); err == nil && to == "socket:["+inode+"]" {
			dir := filepath.Dir(filepath.Dir(fd))
			comm, err := os.ReadFile(filepath.Join(dir, "comm"))
			if errors.Is(err, fs.ErrNotExist) {
				return ""
			}
			return fmt.Sprintf("%s (pid %s)", strings.TrimSpace(string(comm)), filepath.Base(dir))
		}
	}
	return ""
}
