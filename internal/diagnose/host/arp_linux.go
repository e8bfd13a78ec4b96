package host

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

const (
	arpSize    = 28 // of IPv4 over Ethernet
	arpRequest = 1
	arpReply   = 2
)

// ARP asks on a link who has some addresses.
type ARP struct {
	Link    nlx.Link
	Targets []netip.Addr
	// From is the sender's address. About From itself, and about all where there is none,
	// it asks as one who has no address yet: who has it objects, and nobody learns anything.
	From netip.Addr
	// Waits say for how long answers are waited for. Who is silent is asked again after
	// each but the last.
	Waits []time.Duration
}

// WhoHas returns which hardware addresses answered for each target, sorted. A link that
// is no Ethernet is errors.ErrUnsupported.
func (q ARP) WhoHas(ctx context.Context) (map[netip.Addr][]string, error) {
	if len(q.Link.HardwareAddr) != 6 {
		return nil, fmt.Errorf("ask on %s: %w", q.Link.Name, errors.ErrUnsupported)
	}
	s, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, int(htons(unix.ETH_P_ARP)))
	if err != nil {
		return nil, fmt.Errorf("socket: %w", err)
	}
	defer unix.Close(s)
	if err := unix.Bind(s, &unix.SockaddrLinklayer{Protocol: htons(unix.ETH_P_ARP), Ifindex: q.Link.Index}); err != nil {
		return nil, fmt.Errorf("listen on %s: %w", q.Link.Name, err)
	}
	to := &unix.SockaddrLinklayer{Protocol: htons(unix.ETH_P_ARP), Ifindex: q.Link.Index, Halen: 6, Addr: [8]byte{255, 255, 255, 255, 255, 255}}
	found := map[netip.Addr][]string{}
	for try, wait := range q.Waits {
		asked := false
		for _, a := range q.Targets {
			if try > 0 && (len(found[a]) > 0 || a == q.From) {
				continue
			}
			asked = true
			from := q.From
			if a == from || !from.Is4() {
				from = netip.IPv4Unspecified()
			}
			if err := unix.Sendto(s, request(q.Link.HardwareAddr, from, a), 0, to); err != nil {
				return nil, fmt.Errorf("send on %s: %w", q.Link.Name, err)
			}
		}
		if !asked {
			break
		}
		if err := listen(ctx, s, found, q.Targets, wait); err != nil {
			return nil, err
		}
	}
	for _, macs := range found {
		slices.Sort(macs)
	}
	return found, nil
}

func listen(ctx context.Context, s int, found map[netip.Addr][]string, targets []netip.Addr, wait time.Duration) error {
	buf := make([]byte, 128)
	for end := time.Now().Add(wait); ctx.Err() == nil; {
		left := time.Until(end)
		if left <= 0 {
			return nil
		}
		fds := []unix.PollFd{{Fd: int32(s), Events: unix.POLLIN}}
		n, err := unix.Poll(fds, int(left.Milliseconds())+1)
		if errors.Is(err, unix.EINTR) || err == nil && n == 0 {
			continue
		}
		if err != nil {
			return fmt.Errorf("poll: %w", err)
		}
		size, _, err := unix.Recvfrom(s, buf, unix.MSG_DONTWAIT)
		if err != nil {
			continue // an interface that went down: the end of the wait is near
		}
		if a, mac, ok := reply(buf[:size]); ok && slices.Contains(targets, a) && !slices.Contains(found[a], mac) {
			found[a] = append(found[a], mac)
		}
	}
	return ctx.Err()
}

// request is an ARP request of IPv4 over Ethernet.
func request(mac net.HardwareAddr, from, target netip.Addr) []byte {
	b := binary.BigEndian.AppendUint16(nil, 1) // Ethernet
	b = binary.BigEndian.AppendUint16(b, unix.ETH_P_IP)
	b = append(b, 6, 4)
	b = binary.BigEndian.AppendUint16(b, arpRequest)
	b = append(append(b, mac...), from.AsSlice()...)
	return append(append(b, make([]byte, 6)...), target.AsSlice()...)
}

// reply reads who answers for which address.
func reply(b []byte) (netip.Addr, string, bool) {
	if len(b) < arpSize || binary.BigEndian.Uint16(b[2:]) != unix.ETH_P_IP || b[4] != 6 || b[5] != 4 || binary.BigEndian.Uint16(b[6:]) != arpReply {
		return netip.Addr{}, "", false
	}
	return netip.AddrFrom4([4]byte(b[14:18])), net.HardwareAddr(b[8:14]).String(), true
}

func htons(v uint16) uint16 { return v<<8 | v>>8 }
