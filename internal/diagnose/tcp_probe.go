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
	// tcpProbePort is that of the discard service, which containers do not run.
	tcpProbePort = 9
	// tcpProbeTimeout lets the kernel repeat a lost SYN twice.
	tcpProbeTimeout = 3500 * time.Millisecond
)

// listenForProbes accepts and closes connections in the network namespace of the calling thread, until stop.
func listenForProbes(ipv6 bool) (stop func(), err error) {
	networks := []string{"tcp4"}
	if ipv6 { // with "tcp", package net would learn the host's IPv6 support from this namespace
		networks = append(networks, "tcp6")
	}
	var listeners []net.Listener
	var tasks sync.WaitGroup
	stop = func() {
		for _, l := range listeners {
			_ = l.Close() // nothing was written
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
				_ = c.Close() // nothing was written
			}
		})
	}
	return stop, nil
}

// probeTCP connects to a target from the network namespace of the calling thread. If the target listens, the probe
// waits for it to close the connection. A stateful firewall that sees only the requests passes the SYN, and drops the ACK.
// If the target does not listen, its reset is the answer, and only a probe in the other direction finds that firewall.
func probeTCP(ctx context.Context, target netip.Addr, listens bool) error {
	c, err := (&net.Dialer{Timeout: tcpProbeTimeout}).DialTCP(ctx, "tcp", netip.AddrPort{}, netip.AddrPortFrom(target, tcpProbePort))
	step := "no answer"
	if err == nil {
		defer c.Close()
		_ = c.SetLinger(0) // leaves no socket that would keep the namespace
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
