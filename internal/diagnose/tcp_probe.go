package diagnose

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

const (
	// tcpProbePort is the port of the discard service, on which containers normally do not listen.
	tcpProbePort = 9
	// tcpProbeTimeout lets the kernel repeat a lost SYN twice.
	tcpProbeTimeout = 3500 * time.Millisecond
)

// listenForProbes listens on tcpProbePort in the calling thread's network namespace. It accepts and immediately closes
// connections until the caller calls stop.
func listenForProbes(ipv6 bool) (stop func(), err error) {
	networks := []string{"tcp4"}
	if ipv6 { // With plain "tcp", package net could cache this namespace's IPv6 support for the whole process.
		networks = append(networks, "tcp6")
	}
	var listeners []net.Listener
	var tasks sync.WaitGroup
	stop = func() {
		for _, l := range listeners {
			_ = l.Close() // Nothing was written, so a close error does not matter.
		}
		tasks.Wait()
	}
	for _, network := range networks {
		l, err := net.Listen(network, fmt.Sprintf(":%d", tcpProbePort))
		if err != nil {
			stop()
			return nil, err
		}
		listeners = append(listeners, l)
		tasks.Go(func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				_ = c.Close() // Nothing was written, so a close error does not matter.
			}
		})
	}
	return stop, nil
}

// probeTCP connects to the target from the calling thread's network namespace.
//
// If the target listens, probeTCP waits until the target closes the connection. This detects a stateful firewall that
// sees only one direction, because such a firewall passes the SYN but drops the ACK. If the target does not listen, a
// reset counts as success, and only a probe in the opposite direction can detect that firewall.
func probeTCP(ctx context.Context, target netip.Addr, listens bool) error {
	c, err := (&net.Dialer{Timeout: tcpProbeTimeout}).DialTCP(ctx, "tcp", netip.AddrPort{}, netip.AddrPortFrom(target, tcpProbePort))
	step := "no answer"
	if err == nil {
		defer c.Close()
		_ = c.SetLinger(0) // A lingering socket would keep the namespace alive.
		if err = c.SetDeadline(time.Now().Add(tcpProbeTimeout)); err == nil && listens {
			step = "the connection stalls after the handshake"
			_, err = io.Copy(io.Discard, c)
		}
	}
	if err == nil || !listens && errors.Is(err, syscall.ECONNREFUSED) {
		return nil
	}
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return fmt.Errorf("%d/tcp: %s", tcpProbePort, step)
	}
	if e, ok := errors.AsType[*os.SyscallError](err); ok {
		err = e.Err
	}
	return fmt.Errorf("%d/tcp: %w", tcpProbePort, err)
}
