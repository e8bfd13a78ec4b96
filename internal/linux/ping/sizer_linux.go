package ping

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

const (
	tcpHeaderLen   = 20
	tcpSYN, tcpACK = 0x02, 0x10
	// firstPort and portCount define the source ports of SYN probes, which lie above Linux's ephemeral range.
	firstPort, portCount = 61000, 4536
)

// Sizer probes a path's MTU. It sends unfragmented packets of chosen sizes, ignoring the route's MTU, and reports which
// were answered. It is not safe for concurrent use.
type Sizer struct {
	socket *Socket
	source netip.Addr
	target netip.AddrPort // port 0 selects ICMP
	next   uint16
	sizes  map[uint16]int // the sizes of unanswered probes, by source port or echo sequence number
}

// OpenSizer opens a Sizer in the calling thread's network namespace. It needs CAP_NET_RAW. The caller must close the
// Sizer.
//
// If target's port is 0, the probes are echo requests. Otherwise they are padded TCP SYNs, which test only the outbound
// direction because the reply is a small reset. Unlike ICMP errors, resets are not rate-limited.
func OpenSizer(source netip.Addr, target netip.AddrPort) (*Sizer, error) {
	protocol := unix.IPPROTO_TCP
	if target.Port() == 0 {
		protocol = unix.IPPROTO_ICMP
	}
	s, err := open(protocol, true)
	if err != nil {
		return nil, err
	}
	// Connect the raw socket, so that it receives only the target's packets. Otherwise it would get a copy of every
	// incoming packet of its protocol.
	connect := func(fd int) error { return unix.Connect(fd, &unix.SockaddrInet4{Addr: target.Addr().As4()}) }
	if err := errors.Join(s.Bind(source), s.control(connect)); err != nil {
		return nil, errors.Join(fmt.Errorf("probe %s from %s: %w", target.Addr(), source, err), s.Close())
	}
	return &Sizer{socket: s, source: source, target: target, next: uint16(rand.N(portCount)), sizes: map[uint16]int{}}, nil
}

// Close closes the socket.
func (z *Sizer) Close() error { return z.socket.Close() }

// Send sends an IP packet of size bytes. If the kernel refuses the packet, it counts as lost.
func (z *Sizer) Send(size int) {
	// Use a new source port for each SYN, or connection tracking would treat the resets as invalid.
	z.next = (z.next + 1) % portCount
	id := firstPort + z.next
	z.sizes[id] = size
	if z.target.Port() == 0 {
		_ = z.socket.send(z.target.Addr(), id, size-Overhead)
		return
	}
	_ = z.socket.write(z.target.Addr(), marshalSYN(netip.AddrPortFrom(z.source, id), z.target, size))
}

// Receive waits for a reply to any earlier Send, and returns the size of that probe. It returns 0 if the deadline
// passes.
func (z *Sizer) Receive(deadline time.Time) (int, error) {
	for {
		packet, err := z.socket.read(deadline)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return 0, nil
		case isICMPError(err):
			continue
		case err != nil:
			return 0, err
		}
		if id, ok := z.answered(packet); ok && z.sizes[id] != 0 {
			size := z.sizes[id]
			delete(z.sizes, id)
			return size, nil
		}
	}
}

// isICMPError reports whether a read error on a connected socket was caused by an ICMP error for a probe.
func isICMPError(err error) bool {
	errno, ok := errors.AsType[unix.Errno](err)
	return ok && errno != unix.EBADF
}

// answered returns the ID of the probe to which packet is a reply.
func (z *Sizer) answered(packet []byte) (id uint16, ok bool) {
	if z.target.Port() == 0 {
		a, ok := parse(packet, z.target.Addr(), z.socket.id, z.socket.cookie)
		return a.seq, ok && a.problem == ""
	}
	if len(packet) < ipv4.HeaderLen || netip.AddrFrom4([4]byte(packet[12:])) != z.target.Addr() {
		return 0, false
	}
	tcp := packet[min(int(packet[0]&0x0f)*4, len(packet)):]
	if len(tcp) < tcpHeaderLen || binary.BigEndian.Uint16(tcp) != z.target.Port() || tcp[13]&tcpACK == 0 {
		return 0, false
	}
	return binary.BigEndian.Uint16(tcp[2:]), true
}

// marshalSYN returns the TCP segment of an IP packet of size bytes.
func marshalSYN(from, to netip.AddrPort, size int) []byte {
	const pseudoHeaderLen = 12
	b := make([]byte, pseudoHeaderLen+size-ipv4.HeaderLen)
	tcp := b[pseudoHeaderLen:]
	copy(b, from.Addr().AsSlice())
	copy(b[4:], to.Addr().AsSlice())
	b[9] = unix.IPPROTO_TCP
	binary.BigEndian.PutUint16(b[10:], uint16(len(tcp)))
	binary.BigEndian.PutUint16(tcp, from.Port())
	binary.BigEndian.PutUint16(tcp[2:], to.Port())
	binary.BigEndian.PutUint32(tcp[4:], rand.Uint32())
	tcp[12], tcp[13] = tcpHeaderLen/4<<4, tcpSYN
	binary.BigEndian.PutUint16(tcp[14:], 0xffff) // window
	binary.BigEndian.PutUint16(tcp[16:], Checksum(b))
	return tcp
}
