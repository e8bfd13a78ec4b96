package trace

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/nsx"
)

const (
	// Probes is how many small packets are sent.
	Probes = 20
	// probeEvery is their distance, probeWait how long the last is waited for.
	probeEvery = 20 * time.Millisecond
	probeWait  = 500 * time.Millisecond
	// sizeWait is how long an answer to a large packet is waited for, sizeTries how often
	// one is sent before it counts as lost.
	sizeWait  = 300 * time.Millisecond
	sizeTries = 2
	// maxSlack bounds what a long round trip adds to each wait.
	maxSlack = 600 * time.Millisecond
	// headers of IPv4 and ICMP.
	headers = 28
	// leastMTU is what IPv4 asks of every link.
	leastMTU = 68
)

// Probe sends ICMP echo requests from the namespace ns (-1: the process's own) under
// the address from, and finds out the largest packet that is answered without being
// cut to pieces. mtu is that of the sender's route, and rtt the expected round trip, 0 on a link.
// There it takes up to about 8 s.
func Probe(ctx context.Context, ns int, from, to netip.Addr, mtu int, rtt time.Duration) (api.TraceProbe, error) {
	out := api.TraceProbe{MTU: mtu}
	var p *pinger
	open := func() (err error) {
		p, err = newPinger(from, to)
		return err
	}
	var err error
	if ns < 0 {
		err = open()
	} else {
		err = nsx.Do(netns.NsHandle(ns), open)
	}
	if err != nil {
		return out, fmt.Errorf("probe: %w", err)
	}
	defer unix.Close(p.fd)
	p.slack = min(2*rtt, maxSlack)
	var times []time.Duration
	for range Probes {
		if ctx.Err() != nil {
			return out, ctx.Err()
		}
		out.Sent++
		wait := probeEvery
		if out.Sent == Probes && len(times) == 0 {
			wait = probeWait
		}
		rtt, ok, err := p.ping(leastMTU, max(wait, 2*probeEvery))
		if err != nil {
			return out, fmt.Errorf("probe: %w", err)
		}
		if ok {
			times = append(times, rtt)
			time.Sleep(probeEvery / 4)
		}
	}
	out.Received = len(times)
	if out.Received == 0 {
		return out, nil
	}
	slices.Sort(times)
	out.RTT = float64(times[len(times)/2].Microseconds()) / 1000
	out.PathMTU, err = p.pathMTU(ctx, mtu)
	return out, err
}

// pathMTU searches between what every link takes and mtu.
func (p *pinger) pathMTU(ctx context.Context, mtu int) (int, error) {
	passes := func(size int) (bool, error) {
		for range sizeTries + int(2*p.slack/sizeWait) { // long paths lose packets
			if ctx.Err() != nil {
				return false, ctx.Err()
			}
			_, ok, err := p.ping(size, sizeWait)
			if ok || err != nil {
				return ok, err
			}
		}
		return false, nil
	}
	if ok, err := passes(mtu); ok || err != nil {
		return mtu, err
	}
	low, high := leastMTU, mtu // low passes, high does not
	for high-low > 1 {
		mid := (low + high) / 2
		ok, err := passes(mid)
		if err != nil {
			return 0, err
		}
		if ok {
			low = mid
		} else {
			high = mid
		}
	}
	return low, nil
}

type pinger struct {
	fd    int
	to    unix.SockaddrInet4
	id    uint16
	seq   uint16
	slack time.Duration // added to each wait
}

func newPinger(from, to netip.Addr) (*pinger, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMP)
	if err != nil {
		return nil, err
	}
	p := &pinger{fd: fd, to: unix.SockaddrInet4{Addr: to.As4()}, id: uint16(rand.Uint32())}
	// Don't fragment, and don't believe what was learned of the path before.
	err = unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_PROBE)
	if err == nil && from.Is4() {
		err = unix.Bind(fd, &unix.SockaddrInet4{Addr: from.As4()})
	}
	if err != nil {
		unix.Close(fd)
		return nil, err
	}
	return p, nil
}

// ping sends one request of size bytes, headers included, and waits for its answer.
// What the kernel does not send is not answered.
func (p *pinger) ping(size int, wait time.Duration) (rtt time.Duration, ok bool, err error) {
	p.seq++
	wait += p.slack
	request := icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{ID: int(p.id), Seq: int(p.seq), Data: make([]byte, size-headers)}}
	b, err := request.Marshal(nil)
	if err != nil {
		return 0, false, err
	}
	start := time.Now()
	switch err := unix.Sendto(p.fd, b, 0, &p.to); {
	case errors.Is(err, unix.EMSGSIZE), errors.Is(err, unix.ENETUNREACH), errors.Is(err, unix.EHOSTUNREACH), errors.Is(err, unix.EPERM),
		errors.Is(err, unix.EINVAL), errors.Is(err, unix.ENETDOWN), errors.Is(err, unix.EACCES):
		return 0, false, nil
	case err != nil:
		return 0, false, err
	}
	in := make([]byte, 65536)
	for left := wait; left > 0; left = wait - time.Since(start) {
		tv := unix.NsecToTimeval(left.Nanoseconds())
		if err := unix.SetsockoptTimeval(p.fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &tv); err != nil {
			return 0, false, err
		}
		n, _, err := unix.Recvfrom(p.fd, in, 0)
		if err != nil {
			if errors.Is(err, unix.EAGAIN) {
				return 0, false, nil
			}
			continue // an ICMP error for an earlier one, or a signal
		}
		if p.answers(in[:n]) {
			return time.Since(start), true, nil
		}
	}
	return 0, false, nil
}

// answers reports whether b, an IPv4 packet, is the reply to the last request.
func (p *pinger) answers(b []byte) bool {
	h, err := icmp.ParseIPv4Header(b)
	if err != nil {
		return false
	}
	m, err := icmp.ParseMessage(unix.IPPROTO_ICMP, b[h.Len:])
	if err != nil || m.Type != ipv4.ICMPTypeEchoReply {
		return false
	}
	echo, ok := m.Body.(*icmp.Echo)
	return ok && echo.ID == int(p.id) && echo.Seq == int(p.seq)
}

// Counters reads what has passed the interfaces of this node's part, from the local
// end to the wire. An interface that is not there is left out.
func Counters(f *Facts, p Place) []api.TraceCounter {
	var out []api.TraceCounter
	read := func(ns int, dev, name string, towards bool) {
		if dev == "" {
			return
		}
		c, err := nlx.Dial(netns.NsHandle(ns), unix.NETLINK_ROUTE)
		if err != nil {
			return
		}
		defer c.Close()
		l, err := c.LinkByName(dev)
		if err != nil {
			return
		}
		n := api.TraceCounter{Name: name, Leave: l.Statistics.RxPackets, Enter: l.Statistics.TxPackets}
		if !towards { // what leaves is what this interface sends
			n.Leave, n.Enter = n.Enter, n.Leave
		}
		out = append(out, n)
	}
	if p.NS >= 0 {
		read(p.NS, p.Ifname, p.Ifname+" in "+f.Local.String(), false)
	}
	read(-1, p.HostIfname, p.HostIfname+" on "+f.Node, true)
	if !f.SameNode {
		if p.HostIfname != "" && !f.Routed {
			read(-1, f.BridgeName, f.BridgeName+" on "+f.Node, true)
		}
		read(-1, f.Host.Uplink.Name, f.Host.Uplink.Name+" on "+f.Node, false)
	}
	return out
}
