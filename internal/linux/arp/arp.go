// Package arp sends ARP requests and announcements on Ethernet links. Unlike the kernel's neighbour table, its results
// are current and reveal duplicate addresses.
//
// The package runs in the agent and in `stellar check`. Start reading at arp.go.
package arp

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
	packetSize = 28
	// These are the ARP headers for IPv4 over Ethernet, up to and including the operation field.
	requestHeader = "\x00\x01\x08\x00\x06\x04\x00\x01"
	replyHeader   = "\x00\x01\x08\x00\x06\x04\x00\x02"
)

// Query is a set of ARP requests on one interface.
type Query struct {
	Index   int // the interface index
	Targets []netip.Addr
	// From is the sender's address. If it is unset or is the target, the request is an
	// RFC 5227 probe, which changes no neighbour table.
	From netip.Addr
	// To restricts requests and replies to one hardware address. If it is nil, requests are broadcast.
	To net.HardwareAddr
	// Waits holds one timeout per attempt. Each retry queries only the targets that have not replied yet.
	Waits []time.Duration
	// First ends the query at the first reply.
	First bool
	// Linger shortens an attempt: once all targets but From have replied, it ends after this time. 0 keeps Waits.
	Linger time.Duration
}

// WhoHas returns the sorted hardware addresses that answered for each target. It needs
// CAP_NET_RAW. The error is errors.ErrUnsupported if the link is not Ethernet.
func (q Query) WhoHas(ctx context.Context) (map[netip.Addr][]string, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("packet socket: %w", err)
	}
	socket := os.NewFile(uintptr(fd), "arp")
	defer socket.Close()
	to := unix.SockaddrLinklayer{Protocol: binary.NativeEndian.Uint16([]byte{0x08, 0x06}), Ifindex: q.Index}
	if err := unix.Bind(fd, &to); err != nil {
		return nil, fmt.Errorf("bind packet socket: %w", err)
	}
	name, err := unix.Getsockname(fd)
	if err != nil {
		return nil, fmt.Errorf("address of interface %d: %w", q.Index, err)
	}
	own, ok := name.(*unix.SockaddrLinklayer)
	if !ok || own.Halen != 6 || own.Addr == [8]byte{} {
		return nil, fmt.Errorf("interface %d is not Ethernet: %w", q.Index, errors.ErrUnsupported)
	}
	to.Halen, to.Addr = 6, [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	copy(to.Addr[:], q.To)

	found := map[netip.Addr][]string{}
	silent := slices.Clone(q.Targets)
	for _, wait := range q.Waits {
		if len(silent) == 0 || ctx.Err() != nil {
			break
		}
		for _, target := range silent {
			if err := send(socket, q.request(own.Addr[:6], target), &to); err != nil {
				return nil, fmt.Errorf("ARP request for %s: %w", target, err)
			}
		}
		if err := q.receive(socket, found, wait); err != nil {
			return nil, err
		}
		// Do not retry targets that have replied. Do not retry the sender's own address either, because it normally
		// gets no reply.
		silent = slices.DeleteFunc(silent, func(a netip.Addr) bool { return len(found[a]) > 0 || a == q.From })
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return found, nil
}

func (q Query) request(mac []byte, target netip.Addr) []byte {
	from := q.From
	if from == target || !from.Is4() {
		from = netip.IPv4Unspecified()
	}
	return request(mac, from, target)
}

func request(mac []byte, from, target netip.Addr) []byte {
	return slices.Concat([]byte(requestHeader), mac, from.AsSlice(), make([]byte, 6), target.AsSlice())
}

// send sends one packet. It blocks while the socket's buffer is full, which can happen during a large query.
func send(socket *os.File, packet []byte, to unix.Sockaddr) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	waitErr := raw.Write(func(fd uintptr) bool {
		err = unix.Sendto(int(fd), packet, 0, to)
		return !errors.Is(err, unix.EAGAIN)
	})
	return errors.Join(err, waitErr)
}

// receive reads ARP replies for up to the given duration, and records each sender's MAC address in the map.
func (q Query) receive(socket *os.File, found map[netip.Addr][]string, wait time.Duration) error {
	deadline := time.Now().Add(wait)
	isAwaited := func(a netip.Addr) bool { return len(found[a]) == 0 && a != q.From }
	var p [packetSize]byte
	for !q.First || len(found) == 0 {
		if q.Linger > 0 && time.Until(deadline) > q.Linger && !slices.ContainsFunc(q.Targets, isAwaited) {
			deadline = time.Now().Add(q.Linger)
		}
		if err := socket.SetReadDeadline(deadline); err != nil {
			return err
		}
		n, err := socket.Read(p[:])
		if err != nil {
			break // the deadline has passed, or the interface went down
		}
		mac, addr := net.HardwareAddr(p[8:14]), netip.AddrFrom4([4]byte(p[14:18]))
		// The hardware type is not compared: some hosts answer as IEEE 802.
		isReply := n == packetSize && string(p[2:8]) == replyHeader[2:]
		wanted := slices.Contains(q.Targets, addr) && (q.To == nil || bytes.Equal(mac, q.To))
		if isReply && wanted && !slices.Contains(found[addr], mac.String()) {
			found[addr] = append(found[addr], mac.String())
			slices.Sort(found[addr])
		}
	}
	return nil
}
