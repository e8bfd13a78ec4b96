package peer

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// A reboot or a NAT's new address ends TCP connections without a word, and idle ones would take
// minutes to notice. The follower stream notices within seconds. So when it is made anew, or a
// hidden node offers a new connection, the kernel probes the older connections. The peer's kernel
// answers for those that are alive, however busy its agent is.

const (
	// staleTimeout is how long a probed connection may stay silent.
	staleTimeout = 4 * time.Second
	// staleMinAge spares connections that were made a moment ago.
	staleMinAge = 2 * time.Second
)

// probeStale has the kernel probe the connections that may have died before fresh was made.
func (p *Port) probeStale(fresh *conn) {
	proto, inbound := fresh.peer.Protocol, fresh.peer.Inbound
	if proto != Follow && (proto != Back || !inbound) {
		return
	}
	// A follower that dials may have a new public address, which ends its connections to all.
	for _, c := range p.registry.list(func(c *conn) bool {
		return (!inbound || c.peer.Node == fresh.peer.Node) && time.Since(c.since) > staleMinAge
	}) {
		c.probe()
	}
}

// probe shortens the socket's keepalive for a few seconds.
func (c *conn) probe() {
	t, ok := c.raw.(*net.TCPConn)
	if !ok || !c.probing.CompareAndSwap(false, true) {
		return
	}
	usual := swapTCPOptions(t, map[int]int{unix.TCP_KEEPIDLE: 1, unix.TCP_KEEPINTVL: 1, unix.TCP_KEEPCNT: int(staleTimeout / time.Second)})
	time.AfterFunc(staleTimeout+2*time.Second, func() {
		swapTCPOptions(t, usual)
		c.probing.Store(false)
	})
}

// open reports whether the kernel still has the connection. Nobody reads an unused one, so nobody
// else notices its end.
func (c *conn) open() bool {
	t, ok := c.raw.(*net.TCPConn)
	if !ok {
		return true
	}
	raw, err := t.SyscallConn()
	if err != nil {
		return false
	}
	established := false
	_ = raw.Control(func(fd uintptr) { // fails for a closed socket
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.SOL_TCP, unix.TCP_INFO)
		established = err != nil || info.State == unix.BPF_TCP_ESTABLISHED
	})
	return established
}

// swapTCPOptions sets options and returns their former values. It ignores a closed socket.
func swapTCPOptions(t *net.TCPConn, options map[int]int) map[int]int {
	old := map[int]int{}
	raw, err := t.SyscallConn()
	if err != nil {
		return old
	}
	_ = raw.Control(func(fd uintptr) {
		for name, value := range options {
			was, err := unix.GetsockoptInt(int(fd), unix.SOL_TCP, name)
			if err == nil && unix.SetsockoptInt(int(fd), unix.SOL_TCP, name, value) == nil {
				old[name] = was
			}
		}
	})
	return old
}
