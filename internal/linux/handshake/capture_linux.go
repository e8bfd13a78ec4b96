package handshake

import (
	"context"
	"crypto/ecdh"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	ipv4HeaderSize = 20 // WireGuard sets no IP options.
	udpHeaderSize  = 8
	payloadAt      = ipv4HeaderSize + udpHeaderSize
	// These are offsets in the IPv4 packet.
	protocolAt, sourceAt, destinationPortAt = 9, 12, ipv4HeaderSize + 2
)

// Sources returns the IPv4 addresses from which the peers send initiations to a UDP port of the calling thread's
// namespace. It blocks until it has heard all peers or ctx ends; the end of ctx is no error. It sends nothing.
func Sources(ctx context.Context, port uint16, private Key, peers []Key) (map[Key]netip.Addr, error) {
	own, err := ecdh.X25519().NewPrivateKey(private[:])
	if err != nil {
		return nil, err
	}
	socket, err := listen(port)
	if err != nil {
		return nil, fmt.Errorf("open a packet socket: %w", err)
	}
	defer func() { _ = socket.Close() }() // The socket is only read.
	// The deadline can fail only after Close, when no read waits any more.
	defer context.AfterFunc(ctx, func() { _ = socket.SetReadDeadline(time.Now()) })()
	sources := map[Key]netip.Addr{}
	packet := make([]byte, payloadAt+initiationSize+1) // The extra byte reveals a longer packet.
	for len(sources) < len(peers) {
		n, err := socket.Read(packet)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
		if err != nil {
			return sources, fmt.Errorf("capture handshakes: %w", err)
		}
		key, err := initiator(own, packet[payloadAt:max(n, payloadAt)])
		if err == nil && slices.Contains(peers, key) {
			sources[key] = netip.AddrFrom4([4]byte(packet[sourceAt:]))
		}
	}
	return sources, nil
}

// listen opens a packet socket for the IPv4 packets that arrive on any interface and look like initiations to the port.
func listen(port uint16) (*os.File, error) {
	// The socket receives nothing until it is bound to a protocol, which happens after the filter is attached.
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	const loadByte, loadShort = unix.BPF_LD | unix.BPF_ABS | unix.BPF_B, unix.BPF_LD | unix.BPF_ABS | unix.BPF_H
	const jumpIfEqual, accept = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	filter := []unix.SockFilter{ // Each failed comparison jumps to the last instruction.
		{Code: loadByte, K: protocolAt}, {Code: jumpIfEqual, K: unix.IPPROTO_UDP, Jf: 5},
		{Code: loadShort, K: destinationPortAt}, {Code: jumpIfEqual, K: uint32(port), Jf: 3},
		{Code: loadByte, K: payloadAt}, {Code: jumpIfEqual, K: initiationType, Jf: 1},
		{Code: accept, K: payloadAt + initiationSize + 1},
		{Code: accept, K: 0},
	}
	err = unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})
	if err == nil {
		ipv4 := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_IP))
		err = unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: ipv4})
	}
	if err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), "packet socket"), nil
}
