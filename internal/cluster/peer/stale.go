package peer

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// A reboot or a change of a NAT's address silently breaks TCP connections. Idle connections would take minutes to
// detect that, but the follower stream detects it within seconds. So when that stream reconnects, or a node behind a
// NAT offers a new connection, the older connections are checked with TCP keepalives. The peer's kernel answers them
// even if its agent is busy.

const (
	// staleTimeout is how long a probed connection may stay silent.
	staleTimeout = 4 * time.Second
	// staleMinAge is the age below which a connection is not probed.
	staleMinAge = 2 * time.Second
)

// probeStale is called for each new connection, and sends keepalives on older connections that may be dead.
func (p *Port) probeStale(fresh *conn) {
	proto, inbound := fresh.peer.Protocol, fresh.peer.Inbound
	if proto != Follow && (proto != Back || !inbound) {
		return
	}
	// A follower that reconnects may have a new public address, so it probes its connections to all nodes.
	for _, c := range p.registry.list(func(c *conn) bool {
		return (!inbound || c.peer.Node == fresh.peer.Node) && time.Since(c.since) > staleMinAge
	}) {
		c.probe()
	}
}

// probe makes the kernel test whether the connection is still alive. For a few seconds, the kernel sends a TCP
// keepalive every second, and drops the connection if none is answered. probe does not wait for the result.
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

// open asks the kernel whether the connection is still established. No goroutine reads from an idle connection, so its
// end would otherwise go unnoticed.
func (c *conn) open() bool {
	if outer, ok := c.raw.(stream); ok {
		return !outer.killed.Load() && outer.open()
	}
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
