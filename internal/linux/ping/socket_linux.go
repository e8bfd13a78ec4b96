package ping

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"syscall"
	"time"

	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// Socket sends echo requests and receives replies and ICMP errors. It is not safe for concurrent use.
type Socket struct {
	file *os.File
	raw  syscall.RawConn
	id   uint16
	// seq is the last sequence number sent. It is never reset, so a late reply cannot match a later Run.
	seq    uint16
	cookie cookie
	buf    []byte
	ipv6   bool
}

// Open opens an IPv4 socket in the calling thread's network namespace. It needs CAP_NET_RAW. If dontFragment is set,
// packets are never fragmented, and the cached path MTU is ignored. The caller must close the socket.
func Open(dontFragment bool) (*Socket, error) { return open(unix.IPPROTO_ICMP, dontFragment) }

// OpenFor is like Open, but uses the address family of target.
func OpenFor(target netip.Addr, dontFragment bool) (*Socket, error) {
	if target.Is6() {
		return open(unix.IPPROTO_ICMPV6, dontFragment)
	}
	return Open(dontFragment)
}

func open(protocol int, dontFragment bool) (*Socket, error) {
	family := unix.AF_INET
	if protocol == unix.IPPROTO_ICMPV6 {
		family = unix.AF_INET6
	}
	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, protocol)
	if err != nil {
		return nil, fmt.Errorf("open a raw socket: %w", err)
	}
	s := &Socket{file: os.NewFile(uintptr(fd), "icmp"), buf: make([]byte, 64<<10), ipv6: family == unix.AF_INET6}
	if err := s.setOptions(fd, dontFragment); err != nil {
		_ = s.Close() // unused so far
		return nil, fmt.Errorf("set the raw socket's options: %w", err)
	}
	if s.raw, err = s.file.SyscallConn(); err != nil {
		_ = s.Close() // unused so far
		return nil, fmt.Errorf("open a raw socket: %w", err)
	}
	var random [10]byte
	rand.Read(random[:])
	s.id, s.cookie = binary.BigEndian.Uint16(random[8:]), cookie(random[:8])
	return s, nil
}

func (s *Socket) setOptions(fd int, dontFragment bool) error {
	switch {
	case !s.ipv6 && dontFragment:
		return unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_PROBE)
	case !s.ipv6:
		return unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_DONT)
	}
	set := func(option, value int) error { return unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, option, value) }
	if dontFragment {
		return errors.Join(set(unix.IPV6_RECVHOPLIMIT, 1), set(unix.IPV6_MTU_DISCOVER, unix.IPV6_PMTUDISC_PROBE), set(unix.IPV6_DONTFRAG, 1))
	}
	return set(unix.IPV6_RECVHOPLIMIT, 1)
}

func sockaddr(a netip.Addr) unix.Sockaddr {
	if a.Is6() {
		return &unix.SockaddrInet6{Addr: a.As16()}
	}
	return &unix.SockaddrInet4{Addr: a.As4()}
}

// Bind sets the source address of requests, which must be an address of this host.
func (s *Socket) Bind(from netip.Addr) error {
	return s.control(func(fd int) error { return unix.Bind(fd, sockaddr(from)) })
}

// SetTTL sets the time to live of IPv4 requests.
func (s *Socket) SetTTL(hops int) error {
	return s.control(func(fd int) error { return unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_TTL, hops) })
}

// Close closes the socket. It may be called more than once.
func (s *Socket) Close() error {
	if err := s.file.Close(); !errors.Is(err, os.ErrClosed) {
		return err
	}
	return nil
}

// send sends one request.
func (s *Socket) send(to netip.Addr, seq uint16, size int) error {
	marshal := marshalEcho
	if s.ipv6 {
		marshal = marshalEcho6
	}
	request, err := marshal(s.id, seq, s.cookie, size)
	if err != nil {
		return err
	}
	return s.write(to, request)
}

func (s *Socket) write(to netip.Addr, payload []byte) error {
	return s.control(func(fd int) error { return unix.Sendto(fd, payload, 0, sockaddr(to)) })
}

// control makes a system call on the socket.
func (s *Socket) control(call func(fd int) error) (err error) {
	if closed := s.raw.Control(func(fd uintptr) { err = call(int(fd)) }); closed != nil {
		return closed
	}
	return err
}

// receive waits until one of the socket's echo requests is answered, by either a reply or an ICMP error. Only requests
// that were sent to the address target count. It returns the answer and its arrival time, or os.ErrDeadlineExceeded if
// the deadline passes.
func (s *Socket) receive(target netip.Addr, deadline time.Time) (answer, time.Time, error) {
	if s.ipv6 {
		return s.receive6(target, deadline)
	}
	for {
		packet, err := s.read(deadline)
		if err != nil {
			return answer{}, time.Time{}, err
		}
		if a, ok := parse(packet, target, s.id, s.cookie); ok {
			return a, time.Now(), nil
		}
	}
}

func (s *Socket) receive6(target netip.Addr, deadline time.Time) (answer, time.Time, error) {
	if err := s.file.SetReadDeadline(deadline); err != nil {
		return answer{}, time.Time{}, err
	}
	oob := ipv6.NewControlMessage(ipv6.FlagHopLimit)
	for {
		var n, oobLen int
		var from unix.Sockaddr
		var err error
		waitErr := s.raw.Read(func(fd uintptr) bool {
			n, oobLen, _, from, err = unix.Recvmsg(int(fd), s.buf, oob, 0)
			return !errors.Is(err, unix.EAGAIN)
		})
		if err := cmp.Or(waitErr, err); err != nil {
			return answer{}, time.Time{}, err
		}
		sender, ok := from.(*unix.SockaddrInet6)
		if !ok {
			continue
		}
		if a, ok := parse6(s.buf[:n], netip.AddrFrom16(sender.Addr), target, s.id, s.cookie); ok {
			var control ipv6.ControlMessage
			_ = control.Parse(oob[:oobLen]) // After an error, the hop limit stays 0.
			a.ttl = control.HopLimit
			return a, time.Now(), nil
		}
	}
}

// read returns the next IP packet, which is valid until the next call.
func (s *Socket) read(deadline time.Time) ([]byte, error) {
	if err := s.file.SetReadDeadline(deadline); err != nil {
		return nil, err
	}
	n, err := s.file.Read(s.buf)
	return s.buf[:n], err
}

// sendProblem converts a send error to a message for the user.
func sendProblem(err error) string {
	switch {
	case errors.Is(err, unix.EPERM), errors.Is(err, unix.EACCES):
		return "not sent: the sender's firewall rejects it"
	case errors.Is(err, unix.ENETUNREACH):
		return "not sent: no route to the target"
	case errors.Is(err, unix.EHOSTUNREACH):
		return "not sent: the route to the target is of type unreachable, or the next hop does not answer"
	case errors.Is(err, unix.EMSGSIZE):
		return "not sent: larger than the interface's MTU"
	case errors.Is(err, unix.EADDRNOTAVAIL):
		return "not sent: the sender has no address of the target's family"
	case errors.Is(err, unix.EINVAL):
		return "not sent: the target is not a host address"
	}
	return "not sent: " + err.Error()
}
