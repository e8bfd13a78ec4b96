//go:build release

package integration

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/testx"
)

const (
	// flowTime is the length of one sample. Short samples in turns cancel more of the machine's
	// noise than iperf3's, which take at least a second.
	flowTime    = 50 * time.Millisecond
	flowPort    = 5301
	flowTimeout = 10 * time.Second // of a socket call
	flowPoll    = 5 * time.Millisecond
	smallPacket = 64 // bytes of data
	streamWrite = 128 << 10
)

// flow is a path that is loaded with blocking sockets, by one client and one server thread.
type flow struct {
	from, to *testx.NetNS
	addr     netip.Addr // of the server, as the client calls it
}

// flowMeasure is a kind of load. Its client and server are called repeatedly until the sample ends,
// and the one that receives returns what it has counted.
type flowMeasure struct {
	name, unit string
	protocol   int // unix.SOCK_STREAM or SOCK_DGRAM
	// oneCore: the two sides take turns. On two cores the time to wake an idle one would hide the path's.
	oneCore bool
	client  func(s *flowSample) error
	server  func(s *flowSample, fd int) error
	figure  func(perSecond float64) float64
}

var (
	smallPackets = flowMeasure{"small packets", "k packets/s", unix.SOCK_DGRAM, false, sendPackets, countPackets, func(r float64) float64 { return r / 1e3 }}
	tcpStream    = flowMeasure{"TCP throughput", "Gbit/s", unix.SOCK_STREAM, false, sendStream, countStream, func(r float64) float64 { return r * 8 / 1e9 }}
	roundTrips   = flowMeasure{"request and reply", "µs", unix.SOCK_STREAM, true, sendRequests, answerRequests, func(r float64) float64 { return 1e6 / r }}
	connections  = flowMeasure{"new connections", "/s", unix.SOCK_STREAM, true, openConnections, closeConnections, func(r float64) float64 { return r }}
)

// flowSample is what the client and the server of one sample share.
type flowSample struct {
	server unix.Sockaddr
	family int
	end    time.Time
	done   atomic.Bool // the client has returned
	count  int         // by the server
}

func (s *flowSample) running() bool { return time.Now().Before(s.end) }

// measure returns one sample. It repeats a sample in which nothing has arrived, because a WireGuard device in user
// space can stall for longer than flowTime.
func (f flow) measure(b testing.TB, m flowMeasure) float64 {
	b.Helper()
	const attempts = 5
	for range attempts {
		if rate := f.rate(b, m); rate > 0 {
			return m.figure(rate)
		}
	}
	b.Fatalf("%s to %s: nothing has arrived in %d samples", m.name, f.addr, attempts)
	return 0
}

// rate returns what the server has counted per second, during one sample.
func (f flow) rate(b testing.TB, m flowMeasure) float64 {
	b.Helper()
	s := &flowSample{family: unix.AF_INET6, server: &unix.SockaddrInet6{Addr: f.addr.As16(), Port: flowPort}}
	var local unix.Sockaddr = &unix.SockaddrInet6{Port: flowPort}
	if f.addr.Is4() {
		s.family, s.server, local = unix.AF_INET, &unix.SockaddrInet4{Addr: f.addr.As4(), Port: flowPort}, &unix.SockaddrInet4{Port: flowPort}
	}
	fd := -1
	if err := f.to.Do(func() (err error) { fd, err = listenAt(s.family, m.protocol, local); return err }); err != nil {
		b.Fatal(err)
	}
	served, core := make(chan error), 1
	if m.oneCore {
		core = 0
	}
	go func() { served <- onCore(core, f.to, func() error { return m.server(s, fd) }) }()
	var took time.Duration
	err := onCore(0, f.from, func() error {
		began := time.Now()
		s.end = began.Add(flowTime)
		defer func() { took = time.Since(began) }()
		return m.client(s)
	})
	s.done.Store(true)
	if err := errors.Join(err, <-served, unix.Close(fd)); err != nil {
		b.Fatalf("%s to %s: counted %d: %v", m.name, f.addr, s.count, err)
	}
	return float64(s.count) / took.Seconds()
}

// onCore runs fn in a namespace, on a thread that is bound to the n-th of the process's cores.
func onCore(n int, ns *testx.NetNS, fn func() error) (err error) {
	nsx.OwnThread(func() {
		var allowed, one unix.CPUSet
		if err = unix.SchedGetaffinity(0, &allowed); err != nil {
			return
		}
		for cpu, skip := 0, min(n, runtime.NumCPU()-1); one.Count() == 0; cpu++ {
			if allowed.IsSet(cpu) {
				skip--
				if skip < 0 {
					one.Set(cpu)
				}
			}
		}
		if err = errors.Join(unix.SchedSetaffinity(0, &one), netns.Set(netns.NsHandle(ns.FD))); err == nil {
			err = fn()
		}
	})
	return err
}

// listenAt returns a server's socket, whose receive calls time out after flowPoll.
func listenAt(family, protocol int, at unix.Sockaddr) (int, error) {
	fd, err := unix.Socket(family, protocol|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	err = errors.Join(setTimeout(fd, unix.SO_RCVTIMEO, flowPoll), unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1), unix.Bind(fd, at))
	if err == nil && protocol == unix.SOCK_STREAM {
		err = unix.Listen(fd, unix.SOMAXCONN)
	}
	if err != nil {
		return -1, errors.Join(err, unix.Close(fd))
	}
	return fd, nil
}

func setTimeout(fd, option int, d time.Duration) error {
	tv := unix.NsecToTimeval(d.Nanoseconds())
	return unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, option, &tv)
}

// dial calls use with a connected socket. It closes it with a reset, which leaves no port in TIME_WAIT.
func (s *flowSample) dial(protocol int, use func(fd int) error) error {
	fd, err := unix.Socket(s.family, protocol|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	err = errors.Join(setTimeout(fd, unix.SO_RCVTIMEO, flowTimeout), setTimeout(fd, unix.SO_SNDTIMEO, flowTimeout),
		unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}))
	if err == nil {
		_, err = uninterrupted(func() (int, error) { return 0, unix.Connect(fd, s.server) })
	}
	if err == nil {
		err = use(fd)
	}
	return errors.Join(err, unix.Close(fd))
}

func uninterrupted(call func() (int, error)) (int, error) {
	for {
		if n, err := call(); !errors.Is(err, unix.EINTR) {
			return n, err
		}
	}
}

func send(fd int, data []byte) (int, error) {
	return uninterrupted(func() (int, error) { return unix.Write(fd, data) })
}

func receive(fd int, data []byte) (int, error) {
	return uninterrupted(func() (int, error) { return unix.Read(fd, data) })
}

// serve repeats a server's step until it fails, or times out after the client has returned.
func (s *flowSample) serve(step func() error) error {
	for {
		switch err := step(); {
		case errors.Is(err, unix.EAGAIN) && s.done.Load():
			return nil
		case err != nil && !errors.Is(err, unix.EAGAIN):
			return err
		}
	}
}

// accept calls use with each connection, and closes it.
func (s *flowSample) accept(listener int, use func(fd int) error) error {
	return s.serve(func() error {
		fd, err := uninterrupted(func() (int, error) {
			fd, _, err := unix.Accept4(listener, unix.SOCK_CLOEXEC)
			return fd, err
		})
		if err != nil {
			return err
		}
		return errors.Join(use(fd), unix.Close(fd))
	})
}

// untilEOF calls got with the size of each read.
func untilEOF(fd int, buffer []byte, got func(n int) error) error {
	if err := setTimeout(fd, unix.SO_RCVTIMEO, flowTimeout); err != nil {
		return err
	}
	for {
		n, err := receive(fd, buffer)
		if n <= 0 {
			return err
		}
		if err := got(n); err != nil {
			return err
		}
	}
}

// finish ends the client's half of a connection and waits until the server has read it all.
func finish(fd int) error {
	if err := unix.Shutdown(fd, unix.SHUT_WR); err != nil {
		return err
	}
	_, err := receive(fd, make([]byte, 1))
	return err
}

func (s *flowSample) flood(fd, size int) error {
	for data := make([]byte, size); s.running(); {
		if _, err := send(fd, data); err != nil {
			return err
		}
	}
	return nil
}

// sendPackets waits for the answer to its first packet. Connection tracking then takes the flow
// for established, as it does a real one.
//
// A tunnel drops the first packet if the previous sample's packets still fill its queue. The sample
// then counts nothing, so measure repeats it.
func sendPackets(s *flowSample) error {
	return s.dial(unix.SOCK_DGRAM, func(fd int) error {
		err := request(fd, make([]byte, 1))
		if errors.Is(err, unix.EAGAIN) {
			return nil
		}
		if err != nil {
			return err
		}
		return s.flood(fd, smallPacket)
	})
}

// request sends one byte and waits for one.
func request(fd int, message []byte) error {
	if _, err := send(fd, message); err != nil {
		return err
	}
	n, err := receive(fd, message)
	if n == 0 {
		return io.ErrUnexpectedEOF
	}
	return err
}

func countPackets(s *flowSample, fd int) error {
	buffer, answered := make([]byte, smallPacket), false
	return s.serve(func() error {
		if !answered {
			_, err := uninterrupted(func() (int, error) {
				n, client, err := unix.Recvfrom(fd, buffer, 0)
				if err != nil || n == smallPacket { // a late packet of the previous sample gets no answer
					return 0, err
				}
				answered = true
				return n, unix.Sendto(fd, buffer[:n], 0, client)
			})
			return err
		}
		_, err := receive(fd, buffer)
		if err == nil {
			s.count++
		}
		return err
	})
}

func sendStream(s *flowSample) error {
	return s.dial(unix.SOCK_STREAM, func(fd int) error { return errors.Join(s.flood(fd, streamWrite), finish(fd)) })
}

func countStream(s *flowSample, listener int) error {
	return s.accept(listener, func(fd int) error {
		return untilEOF(fd, make([]byte, streamWrite), func(n int) error { s.count += n; return nil })
	})
}

func sendRequests(s *flowSample) error {
	return s.dial(unix.SOCK_STREAM, func(fd int) error {
		for message := make([]byte, 1); s.running(); {
			if err := request(fd, message); err != nil {
				return err
			}
		}
		return finish(fd)
	})
}

func answerRequests(s *flowSample, listener int) error {
	return s.accept(listener, func(fd int) error {
		message := make([]byte, 1)
		return untilEOF(fd, message, func(int) error {
			s.count++
			_, err := send(fd, message)
			return err
		})
	})
}

// openConnections waits until the server has closed each.
func openConnections(s *flowSample) error {
	for buffer := make([]byte, 1); s.running(); {
		if err := s.dial(unix.SOCK_STREAM, func(fd int) error { _, err := receive(fd, buffer); return err }); err != nil {
			return err
		}
	}
	return nil
}

func closeConnections(s *flowSample, listener int) error {
	return s.accept(listener, func(int) error { s.count++; return nil })
}

// guest is the network namespace of a container.
type guest struct {
	ns   *testx.NetNS
	addr netip.Addr
}

func (p guest) to(server guest) flow { return flow{p.ns, server.ns, server.addr} }

// TestSmallPacketsAfterLostRequest checks that the loss of a sample's first datagram does not end the benchmark.
func TestSmallPacketsAfterLostRequest(t *testing.T) {
	t.Parallel()
	ns := testx.NewNetNS(t)
	ns.Run(t, "nft", fmt.Sprintf(`add table ip loss
		add chain ip loss input { type filter hook input priority 0; }
		add rule ip loss input udp dport %d numgen inc mod 1000000000 0 counter drop`, flowPort))

	flow{ns, ns, netip.MustParseAddr("127.0.0.1")}.measure(t, smallPackets) // It fails the test if no sample arrives.

	if rules := ns.Run(t, "nft", "list", "table", "ip", "loss"); !strings.Contains(rules, "counter packets 1 ") {
		t.Fatalf("the rule has not dropped exactly one datagram:\n%s", rules)
	}
}
