// Package linkproof finds out whether the switch between two hosts passes packets from and
// to containers. Equal prefixes prove nothing, and many providers drop each packet whose
// source is not the machine's own address, although the netmask is shared.
//
// Both hosts run an Exchange at the same time. The packets are frames to the other's
// hardware address, counted on a packet socket: no route, no firewall and no filter of
// sources on either host has a say.
package linkproof

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/ping"
)

const (
	// Frames is how many have to arrive: what is sent is repeated until then.
	Frames = 5
	pause  = 10 * time.Millisecond
)

// Nonce tells the packets of one exchange from all others.
type Nonce [16]byte

// Exchange is one side's part. The other side has From and To the other way round.
type Exchange struct {
	Interface int              // that leads to the other host
	MAC       net.HardwareAddr // the other host's, by its own answer
	From, To  netip.Addr       // addresses of this node's subnet and of the other's
	Nonce     Nonce
}

// Run sends and counts until ctx ends or, with enough, Frames have arrived. What arrived is
// in any case told.
func (e Exchange) Run(ctx context.Context, enough bool) (heard int, err error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, int(networkOrder(unix.ETH_P_IP)))
	if err != nil {
		return 0, fmt.Errorf("packet socket: %w", err)
	}
	defer unix.Close(fd)
	if err := unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: networkOrder(unix.ETH_P_IP), Ifindex: e.Interface}); err != nil {
		return 0, fmt.Errorf("packet socket: %w", err)
	}
	timeout := unix.NsecToTimeval(pause.Nanoseconds())
	if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &timeout); err != nil {
		return 0, err
	}
	to := unix.SockaddrLinklayer{Protocol: networkOrder(unix.ETH_P_IP), Ifindex: e.Interface, Halen: uint8(len(e.MAC))}
	copy(to.Addr[:], e.MAC)
	packet, err := e.packet()
	if err != nil {
		return 0, fmt.Errorf("build probe packet: %w", err)
	}
	buf := make([]byte, 256)
	var sent time.Time
	for ctx.Err() == nil && (!enough || heard < Frames) {
		if time.Since(sent) >= pause {
			sent = time.Now()
			if err := unix.Sendto(fd, packet, 0, &to); err != nil {
				return heard, fmt.Errorf("send a frame to %s: %w", e.MAC, err)
			}
		}
		n, from, err := unix.Recvfrom(fd, buf, 0)
		switch {
		case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return heard, fmt.Errorf("packet socket: %w", err)
		}
		if l, ok := from.(*unix.SockaddrLinklayer); ok && l.Pkttype != unix.PACKET_OUTGOING && e.fromPeer(buf[:n]) {
			heard++
		}
	}
	return heard, nil
}

// packet returns an IPv4 packet with an echo reply, which hosts ignore when unsolicited.
func (e Exchange) packet() ([]byte, error) {
	reply := icmp.Message{Type: ipv4.ICMPTypeEchoReply, Body: &icmp.Echo{Data: e.Nonce[:]}}
	payload, err := reply.Marshal(nil)
	if err != nil {
		return nil, err
	}
	h := ipv4.Header{
		Version: ipv4.Version, Len: ipv4.HeaderLen, TotalLen: ipv4.HeaderLen + len(payload),
		TTL: 64, Protocol: unix.IPPROTO_ICMP, Src: e.From.AsSlice(), Dst: e.To.AsSlice(),
	}
	header, err := h.Marshal()
	if err != nil {
		return nil, err
	}
	// The kernel does not fill in the header checksum on a packet socket.
	binary.BigEndian.PutUint16(header[10:], ping.Checksum(header))
	return append(header, payload...), nil
}

// fromPeer reports whether b is the other side's packet.
func (e Exchange) fromPeer(b []byte) bool {
	h, err := icmp.ParseIPv4Header(b)
	if err != nil || h.Version != ipv4.Version || h.Len != ipv4.HeaderLen || h.Protocol != unix.IPPROTO_ICMP ||
		!h.Src.Equal(e.To.AsSlice()) || !h.Dst.Equal(e.From.AsSlice()) {
		return false
	}
	m, err := icmp.ParseMessage(h.Protocol, b[h.Len:])
	if err != nil {
		return false
	}
	echo, ok := m.Body.(*icmp.Echo)
	return ok && bytes.HasPrefix(echo.Data, e.Nonce[:])
}

func networkOrder(v uint16) uint16 {
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, v))
}
