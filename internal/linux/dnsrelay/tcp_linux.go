package dnsrelay

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"unsafe"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nsx"
)

// Dialers is the number of Dialer sockets per container. It limits the container's concurrent TCP queries to Docker's
// DNS server.
const Dialers = 8

// TCPSource is the source address of the relay's own connections to Docker's DNS server. The nftables rules do not
// redirect connections from this address.
var TCPSource = netip.AddrFrom4([4]byte{127, 0, 12, 1})

// OpenTCP opens the relay's TCP sockets in a container's network namespace. fds[0] is the listener, and each further
// descriptor is a socket for a Dialer. The caller must close the descriptors, even if OpenTCP returns an error.
//
// While an earlier listener is still open, the new listener gets all new connections.
func OpenTCP(namespace *os.File) (fds []int, err error) {
	bind := func(level, option int, at *unix.SockaddrInet4) error {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		fds = append(fds, fd)
		// IP_FREEBIND is for a new container, whose loopback interface may still be down.
		return errors.Join(unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_FREEBIND, 1), unix.SetsockoptInt(fd, level, option, 1), unix.Bind(fd, at))
	}
	err = nsx.Do(netns.NsHandle(namespace.Fd()), func() error {
		// SO_REUSEPORT is needed because the previous relay process may still have a listener or connections on this
		// port.
		if err := bind(unix.SOL_SOCKET, unix.SO_REUSEPORT, &unix.SockaddrInet4{Addr: address.As4(), Port: Port}); err != nil {
			return err
		}
		for range Dialers {
			if err := bind(unix.SOL_IP, unix.IP_BIND_ADDRESS_NO_PORT, &unix.SockaddrInet4{Addr: TCPSource.As4()}); err != nil {
				return err
			}
		}
		if err := unix.Listen(fds[0], unix.SOMAXCONN); err != nil {
			return err
		}
		preferSecondListener(fds[0])
		return nil
	})
	if err != nil {
		return fds, fmt.Errorf("open the TCP sockets for DNS: %w", err)
	}
	return fds, nil
}

// preferSecondListener makes the kernel choose the newer of two listeners that share a port. The backlog of the older listener
// then stays empty, so closing that listener resets no connection. The kernel ignores the choice for a single listener.
func preferSecondListener(fd int) {
	second := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: 1}
	// Without the filter, the listeners share the new connections, and a client may have to repeat one query.
	_ = unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_REUSEPORT_CBPF, &unix.SockFprog{Len: 1, Filter: &second})
}

// Dialer is a reusable TCP client socket in a container's network namespace. The relay process lacks the privilege to
// create sockets in that namespace, so it uses the same socket for one connection after another.
type Dialer struct{ *os.File }

// Connect starts a connection to Docker's server. The next Write waits for the result.
func (d Dialer) Connect() error {
	err := d.control(func(fd uintptr) error {
		return unix.Connect(int(fd), &unix.SockaddrInet4{Addr: address.As4(), Port: dnsPort})
	})
	if errors.Is(err, unix.EINPROGRESS) {
		return nil
	}
	return err
}

// Disconnect resets the connection and discards unread data, so that Connect works again; see AF_UNSPEC in connect(2).
func (d Dialer) Disconnect() error {
	return d.control(func(fd uintptr) error {
		none := unix.RawSockaddr{Family: unix.AF_UNSPEC}
		if _, _, errno := unix.Syscall(unix.SYS_CONNECT, fd, uintptr(unsafe.Pointer(&none)), unsafe.Sizeof(none)); errno != 0 {
			return errno
		}
		return nil
	})
}

func (d Dialer) control(call func(fd uintptr) error) error {
	raw, err := d.SyscallConn()
	if err != nil {
		return err
	}
	controlErr := raw.Control(func(fd uintptr) { err = call(fd) })
	return errors.Join(controlErr, err)
}
