package peer

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/wait"
)

// stall are the ways to hold a handshake up.
var stall = []func(c net.Conn){
	func(net.Conn) {}, // not a byte
	func(c net.Conn) { _, _ = c.Write([]byte{22, 3, 1, 2}) },                                  // a part of a record's header
	func(c net.Conn) { _, _ = c.Write(append([]byte{22, 3, 1, 2, 0}, make([]byte, 100)...)) }, // a part of a ClientHello
	func(c net.Conn) { // a ClientHello, and no answer to the server's part
		t := tls.Client(writeOnly{c}, clientTLS(API, func(tls.ConnectionState) error { return nil }))
		_ = t.Handshake()
	},
	func(c net.Conn) { // TLS is complete, and no greeting comes
		t := tls.Client(c, clientTLS(API, func(tls.ConnectionState) error { return nil }))
		_ = t.Handshake()
	},
}

// writeOnly lets a TLS client write its first flight and then fail.
type writeOnly struct{ net.Conn }

func (w writeOnly) Read([]byte) (int, error) { return 0, os.ErrClosed }

func fds(t *testing.T) int {
	t.Helper()
	list, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	return len(list)
}

// slowloris is a port on which a stalled handshake outlasts the test.
type slowloris struct {
	t    testing.TB
	port *Port
	cert *tls.Certificate
}

func newSlowloris(t testing.TB) slowloris {
	ca := newCA(clusterA)
	p := start(t, Config{TLS: newStore(t, ca, member(0)), HandshakeTimeout: time.Hour})
	serveAll(p)
	return slowloris{t, p, signed(ca, member(1), time.Now(), 0)}
}

// connect completes one valid handshake.
func (s slowloris) connect() {
	s.t.Helper()
	c, err := call(s.port, s.cert, API, 0)
	if err != nil {
		s.t.Fatalf("valid handshake: %v", err)
	}
	_ = c.Close()
}

// stall opens 200 stalled connections, from the valid client's address or spread over 50
// others, and returns the function that closes them.
func (s slowloris) stall(spread bool) (closeAll func()) {
	s.t.Helper()
	conns := make([]net.Conn, 200)
	for i := range conns {
		d := net.Dialer{}
		if spread {
			d.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(1+i%50))}
		}
		conns[i] = must(d.Dial("tcp", s.port.Addr().String()))
		stall[i%len(stall)](conns[i])
	}
	want := len(conns)
	if !spread {
		want = s.port.cfg.MaxPendingPerIP
	}
	waitFor(s.t, fmt.Sprintf("%d pending handshakes", want), func() bool { return pendings(s.port) == want })
	return func() {
		for _, c := range conns {
			_ = c.Close()
		}
	}
}

// TestSlowloris: 200 connections that stall do not block a valid one, neither
// from their own address nor from another, and everything they took comes back.
// Not parallel: it counts descriptors and goroutines.
func TestSlowloris(t *testing.T) {
	for _, spread := range []bool{false, true} {
		t.Run(fmt.Sprintf("spread=%t", spread), func(t *testing.T) {
			s := newSlowloris(t)
			s.connect()
			waitFor(t, "a quiet start", func() bool { return connections(s.port) == 0 })
			fdsBefore, goroutinesBefore := fds(t), runtime.NumGoroutine()
			closeAll := s.stall(spread)
			for range 10 {
				s.connect()
			}
			closeAll()
			waitFor(t, "descriptors and goroutines", func() bool {
				return pendings(s.port) == 0 && fds(t) <= fdsBefore && runtime.NumGoroutine() <= goroutinesBefore
			})
		})
	}
}

// TestHandshakeTimeout: the port closes a connection that stalls at any stage.
func TestHandshakeTimeout(t *testing.T) {
	t.Parallel()
	p := start(t, Config{TLS: newStore(t, newCA(clusterA), member(0)), HandshakeTimeout: 200 * time.Millisecond})
	serveAll(p)
	for i, stall := range stall {
		c := must(net.Dial("tcp", p.Addr().String()))
		if err := c.SetDeadline(time.Now().Add(wait.Timeout)); err != nil {
			t.Fatal(err)
		}
		stall(c)
		if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("stage %d: the connection stays open", i)
		}
		_ = c.Close()
	}
	waitFor(t, "no pending handshakes", func() bool { return pendings(p) == 0 })
}

func pendings(p *Port) int {
	p.pending.mu.Lock()
	defer p.pending.mu.Unlock()
	return len(p.pending.list)
}

// TestNoLogStorm: repeated refusals leave one line.
func TestNoLogStorm(t *testing.T) {
	t.Parallel()
	var log logs
	ca := newCA(clusterA)
	p := start(t, Config{TLS: newStore(t, ca, member(0)), Logger: log.logger()})
	serveAll(p)
	foreign := signed(newCA(clusterA), member(1), time.Now(), 0)
	for range 20 {
		if _, err := call(p, foreign, Raft, 0); err == nil {
			t.Fatal("accepted")
		}
	}
	if n := bytes.Count([]byte(log.String()), []byte("level=WARN")); n != 1 {
		t.Errorf("%d lines for 20 refusals", n)
	}
}
