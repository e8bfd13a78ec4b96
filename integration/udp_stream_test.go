package integration

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/testx/wait"
)

// udpPeer is a container or a machine in whose network namespace the test opens sockets.
type udpPeer struct {
	ns      netns.NsHandle
	address string
}

func newUDPPeer(t *testing.T, pid int, address string) udpPeer {
	t.Helper()
	ns, err := netns.GetFromPid(pid)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ns.Close() }) // The descriptor has no data to lose.
	return udpPeer{ns, address}
}

// udpEcho is a server that returns each datagram to its sender.
type udpEcho struct {
	address  string
	received atomic.Int64
}

// echo serves a port until the test ends. Port 0 selects a free port.
func (p udpPeer) echo(t *testing.T, port int) *udpEcho {
	t.Helper()
	var conn *net.UDPConn
	if err := nsx.Do(p.ns, func() (err error) {
		conn, err = net.ListenUDP("udp4", &net.UDPAddr{Port: port})
		return err
	}); err != nil {
		t.Fatal(err)
	}
	e := &udpEcho{address: fmt.Sprint(p.address, ":", conn.LocalAddr().(*net.UDPAddr).Port)}
	var server sync.WaitGroup
	server.Go(func() {
		for buffer := make([]byte, 512); ; {
			size, sender, err := conn.ReadFrom(buffer)
			if err != nil {
				return
			}
			e.received.Add(1)
			_, _ = conn.WriteTo(buffer[:size], sender) // The sender reports a missing answer.
		}
	})
	t.Cleanup(func() {
		_ = conn.Close() // This only ends the server.
		server.Wait()
	})
	return e
}

// udpStream is a sequence of numbered datagrams. Each is a DNS query whose ID is the number, so that both
// a udpEcho and a DNS server begin their answer with that number.
type udpStream struct {
	name string
	from udpPeer
	to   string
	// spoofed is the source address, if that is not the sender's own.
	spoofed string
	// forbidden is the server that must receive nothing. It is nil if the stream is allowed.
	forbidden *udpEcho
}

func (s udpStream) dial() (conn net.Conn, err error) {
	var dialer net.Dialer
	if s.spoofed != "" {
		dialer.LocalAddr = &net.UDPAddr{IP: net.ParseIP(s.spoofed)}
		dialer.Control = func(_, _ string, raw syscall.RawConn) error {
			var optionErr error
			err := raw.Control(func(fd uintptr) { optionErr = unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_TRANSPARENT, 1) })
			return errors.Join(err, optionErr)
		}
	}
	err = nsx.Do(s.from.ns, func() (err error) {
		conn, err = dialer.Dial("udp4", s.to)
		return err
	})
	return conn, err
}

// send sends one datagram. An allowed stream waits for the answer, so that it fills no buffer on a slow machine.
func (s udpStream) send(conn net.Conn, number int, timeout time.Duration) error {
	query := new(dns.Msg).SetQuestion("web.default.stellar.internal.", dns.TypeA)
	query.Id = uint16(number)
	datagram, err := query.Pack()
	if err := errors.Join(err, conn.SetDeadline(time.Now().Add(timeout))); err != nil {
		return err
	}
	if _, err := conn.Write(datagram); err != nil || s.forbidden != nil {
		return err
	}
	id := make([]byte, 2)
	if _, err = conn.Read(id); err == nil && !bytes.HasPrefix(datagram, id) {
		err = fmt.Errorf("the answer has the number %#x", id)
	}
	return err
}

// sendOnNewSocket is like send, but opens a connection. Only the first packet of a connection passes the NAT rules.
func (s udpStream) sendOnNewSocket(number int, timeout time.Duration) error {
	conn, err := s.dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	return s.send(conn, number, timeout)
}

// run sends a datagram every two milliseconds until ctx ends or an answer is missing.
func (s udpStream) run(ctx context.Context) (sent int, err error) {
	const interval, newSocketEvery = 2 * time.Millisecond, 5
	conn, err := s.dial()
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	for ; ctx.Err() == nil; sent++ {
		began := time.Now()
		if sent%newSocketEvery == 0 {
			err = s.sendOnNewSocket(sent, wait.Timeout)
		} else {
			err = s.send(conn, sent, wait.Timeout)
		}
		if err != nil {
			return sent, fmt.Errorf("at %s: %w", began.Format(time.StampMilli), err)
		}
		time.Sleep(interval)
	}
	return sent, nil
}

// startUDPStreams runs the streams until stop is called. A missing answer fails the test.
func startUDPStreams(t *testing.T, streams []udpStream) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var senders sync.WaitGroup
	t.Cleanup(senders.Wait)
	for _, s := range streams {
		senders.Go(func() {
			if sent, err := s.run(ctx); err != nil || sent == 0 {
				t.Errorf("%s: datagram %d: %v", s.name, sent, err)
			} else {
				t.Logf("%s: %d datagrams", s.name, sent)
			}
		})
	}
	return func() {
		cancel()
		senders.Wait()
	}
}
