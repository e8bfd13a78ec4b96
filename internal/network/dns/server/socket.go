package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// idleConn is how long a connection may say nothing, and a message may take.
	idleConn = 10 * time.Second
	// maxQuestion is what is read of a question by UDP; real ones have some 60 bytes.
	maxQuestion = 1232
	readBuffer  = 4 << 20
	// closingGrace is how long a server that ends still reads the queries of its open connections.
	closingGrace = time.Second
	// acceptPause follows a failed accept, which usually means that no descriptor is free.
	acceptPause = 10 * time.Millisecond
)

// Sockets are where questions arrive.
type Sockets struct {
	udp     *net.UDPConn
	tcp     *net.TCPListener
	relays  []inheritedRelay
	pending sync.WaitGroup // the goroutines that use them
}

// openSockets listens at an address that the host may get later only.
func openSockets(ctx context.Context, at netip.AddrPort) (*Sockets, error) {
	l := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (err error) {
		if e := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_FREEBIND, 1) }); e != nil {
			return e
		}
		return err
	}}
	udp, err := l.ListenPacket(ctx, "udp4", at.String())
	if err != nil {
		return nil, hint(err)
	}
	_ = udp.(*net.UDPConn).SetReadBuffer(readBuffer) // as large as the host lets it be
	tcp, err := l.Listen(ctx, "tcp4", at.String())
	if err != nil {
		return nil, errors.Join(hint(err), udp.Close())
	}
	return &Sockets{udp: udp.(*net.UDPConn), tcp: tcp.(*net.TCPListener)}, nil
}

func hint(err error) error {
	if errors.Is(err, unix.EADDRINUSE) {
		return fmt.Errorf("%w: another DNS server on this machine listens on all addresses (find it with `ss -lnup sport 53`): bind it to specific addresses, in dnsmasq with bind-dynamic and listen-address", err)
	}
	return err
}

func (s *Sockets) addr() netip.AddrPort {
	at := s.udp.LocalAddr().(*net.UDPAddr).AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
}

// retire stops reading queries, and closes the sockets when those are answered that were read.
// What has arrived by then is for whoever has the same sockets, see succeed.
func (s *Sockets) retire() {
	_ = s.udp.SetReadDeadline(time.Unix(1, 0))
	_ = s.tcp.SetDeadline(time.Unix(1, 0))
	s.pending.Wait()
	s.Close()
}

// Close may be called of none.
func (s *Sockets) Close() {
	if s != nil {
		_ = s.udp.Close() // Neither socket has data to flush.
		_ = s.tcp.Close()
	}
}

// serve answers what arrives until the sockets are closed.
func (s *Server) serve(ctx context.Context, k *Sockets) {
	for range max(2, runtime.GOMAXPROCS(0)) {
		k.pending.Go(func() { s.serveUDP(ctx, k) })
	}
	k.pending.Go(func() { s.serveTCP(ctx, k) })
}

// serveUDP answers from the zone at once. Who waits for the host's resolver does so apart.
func (s *Server) serveUDP(ctx context.Context, k *Sockets) {
	c := k.udp
	// A query that is answered at once reuses all three.
	buffer, replies, q := make([]byte, maxQuestion), make([]byte, maxQuestion), new(query)
	for {
		n, from, err := c.ReadFromUDPAddrPort(buffer)
		if errors.Is(err, net.ErrClosed) || errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
		if err != nil {
			continue // of an earlier answer that nobody took
		}
		client := from.Addr().Unmap()
		if !s.welcome(client) {
			continue
		}
		*q = query{raw: buffer[:n], client: client, network: "udp", buffer: replies}
		reply, done := s.first(q)
		if done {
			if reply != nil {
				_, _ = c.WriteToUDPAddrPort(reply, from)
			}
			continue
		}
		if !s.limits.take(&s.limits.pending, client) {
			_, _ = c.WriteToUDPAddrPort(q.failed(), from)
			continue
		}
		waiting := *q
		waiting.raw, waiting.buffer = slices.Clone(q.raw), nil
		k.pending.Go(func() {
			defer s.limits.give(&s.limits.pending, client)
			_, _ = c.WriteToUDPAddrPort(s.forward(context.WithoutCancel(ctx), &waiting), from)
		})
	}
}

// welcome reports whether a client's next question is read.
func (s *Server) welcome(client netip.Addr) bool {
	if !s.admits(client) {
		return false
	}
	if !s.limits.allow(client, time.Now()) {
		s.refused.Add(1)
		return false
	}
	s.served.Add(1)
	return true
}

// first answers a question if that needs nobody else.
func (s *Server) first(q *query) (reply []byte, done bool) {
	final, ok := q.read()
	switch {
	case !ok:
		return nil, true
	case final == nil && s.own(q.client):
		reply = s.respondToHost(q)
		return reply, reply != nil
	}
	if final != nil {
		return q.pack(final), true
	}
	reply = s.respond(q)
	return reply, reply != nil
}

func (s *Server) serveTCP(ctx context.Context, k *Sockets) {
	for {
		c, err := k.tcp.AcceptTCP()
		if errors.Is(err, net.ErrClosed) || errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
		if err != nil {
			time.Sleep(acceptPause)
			continue
		}
		client := c.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
		if !s.admits(client) || !s.limits.take(&s.limits.conns, client) {
			_ = c.Close() // Nothing was written.
			continue
		}
		k.pending.Go(func() {
			defer s.limits.give(&s.limits.conns, client)
			defer c.Close()
			closing, cancel := afterGrace(ctx)
			defer cancel()
			stop := context.AfterFunc(closing, func() { _ = c.SetReadDeadline(time.Now()) })
			defer stop()
			s.converse(closing, c, client)
		})
	}
}

// afterGrace returns a context that ends closingGrace after ctx. A client that has just connected has not sent its query
// yet, and would not repeat that query on another connection.
func afterGrace(ctx context.Context) (context.Context, context.CancelFunc) {
	closing, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(closingGrace, cancel) })
	return closing, func() {
		stop()
		cancel()
	}
}

// converse answers the queries of a connection. Those that wait for the upstream do not delay
// later ones (RFC 7766, 6.2.1.1).
func (s *Server) converse(ctx context.Context, c *net.TCPConn, client netip.Addr) {
	var forwards sync.WaitGroup
	defer forwards.Wait()
	send := func(reply []byte) {
		_ = c.SetWriteDeadline(time.Now().Add(idleConn)) // fails only if Write does
		if _, err := c.Write(framed(reply)); err != nil {
			_ = c.Close() // ends the reading
		}
	}
	for c.SetReadDeadline(time.Now().Add(idleConn)) == nil && ctx.Err() == nil {
		raw, err := readFramed(c)
		if err != nil || !s.welcome(client) {
			return
		}
		q := &query{raw: raw, client: client, network: "tcp"}
		switch reply, done := s.first(q); {
		case reply != nil:
			send(reply)
		case done:
			return
		case s.limits.take(&s.limits.pending, client):
			forwards.Go(func() {
				defer s.limits.give(&s.limits.pending, client)
				send(s.forward(context.WithoutCancel(ctx), q))
			})
		default:
			send(q.failed())
		}
	}
}
