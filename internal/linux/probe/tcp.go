package probe

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"stellar.io/stellar/internal/linux/synprobe"
)

// TCP opens a connection, and sends no data. It is Answered if the target accepts the connection.
type TCP struct {
	Target  netip.AddrPort
	Timeout time.Duration // for the handshake, and again for AwaitClose
	Mode    TCPMode
}

// TCPMode says how far a TCP probe goes.
type TCPMode uint8

const (
	// Connect completes the handshake, so the target's program sees a connection.
	Connect TCPMode = iota
	// SYNOnly sends a reset in place of the handshake's last ACK, so the target's program sees nothing.
	SYNOnly
	// AwaitClose completes the handshake, and waits until the target closes the connection, as Listen does. That finds
	// a stateful firewall that sees only one direction, because such a firewall passes the SYN but drops the ACK.
	AwaitClose
)

var errStalls = errors.New("the connection stalls after the handshake")

func (t TCP) send(ctx context.Context, from netip.Addr) Result {
	var dialer net.Dialer
	if t.Mode == SYNOnly {
		dialer = synprobe.Dialer()
	}
	dialer.Timeout = t.Timeout
	var local netip.AddrPort
	if from.IsValid() {
		local = netip.AddrPortFrom(from, 0)
	}
	conn, err := dialer.DialTCP(ctx, tcpNetwork(t.Target.Addr().Is6()), local, t.Target)
	if err != nil {
		return failure(err)
	}
	defer conn.Close()
	if t.Mode == AwaitClose {
		return awaitClose(ctx, conn, t.Timeout)
	}
	return Result{Outcome: Answered}
}

func awaitClose(ctx context.Context, conn *net.TCPConn, timeout time.Duration) Result {
	_ = conn.SetLinger(0) // A lingering socket would keep its namespace alive.
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stop := context.AfterFunc(waiting, func() { _ = conn.SetDeadline(time.Now()) }) // fails only after the close
	defer stop()
	_, err := io.Copy(io.Discard, conn)
	switch {
	case err == nil:
		return Result{Outcome: Answered}
	case ctx.Err() != nil:
		return Result{Outcome: NotSent, Err: context.Cause(ctx)}
	case waiting.Err() != nil:
		return Result{Outcome: Silent, Err: errStalls}
	}
	return failure(err)
}

// tcpNetwork names the address family. With plain "tcp", package net could test for IPv6 inside a container's namespace,
// and cache the result for the whole process.
func tcpNetwork(ipv6 bool) string {
	if ipv6 {
		return "tcp6"
	}
	return "tcp4"
}

// Listen makes the source a target for AwaitClose. It accepts and closes connections until the caller calls stop.
func (s Source) Listen(port uint16, withIPv6 bool) (stop func(), err error) {
	var listeners []net.Listener
	var accepting sync.WaitGroup
	stop = func() {
		for _, l := range listeners {
			_ = l.Close() // Nothing was written, so a close error does not matter.
		}
		accepting.Wait()
	}
	listen := func(ipv6 bool) error {
		l, err := net.Listen(tcpNetwork(ipv6), fmt.Sprintf(":%d", port))
		if err == nil {
			listeners = append(listeners, l)
			accepting.Go(func() { closeConnections(l) })
		}
		return err
	}
	err = s.enter(func() error {
		if err := listen(false); err != nil || !withIPv6 {
			return err
		}
		return listen(true)
	})
	if err != nil {
		stop()
		return nil, err
	}
	return stop, nil
}

func closeConnections(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		_ = conn.Close() // Nothing was written, so a close error does not matter.
	}
}
