package integration

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/testx/scenario"
)

// controlAddress and largeReply are those of `probe respond`.
var controlAddress = netip.MustParseAddrPort("127.0.0.1:7099")

const largeReply = 6000

// A probe sends its datagram up to maxSends times, resendInterval apart.
const (
	maxSends       = 3
	resendInterval = 300 * time.Millisecond
)

// netnsRef names a network namespace without keeping it alive.
type netnsRef struct {
	path  string
	inode uint64 // tells a reused pid
}

func (c *scenarioCluster) netnsAt(path string) netnsRef {
	var st unix.Stat_t
	c.must(unix.Stat(path, &st))
	return netnsRef{path, st.Ino}
}

func (r netnsRef) do(f func() error) error {
	ns, err := netns.GetFromPath(r.path)
	if err != nil {
		return fmt.Errorf("open %s: %w", r.path, err)
	}
	defer ns.Close()
	var st unix.Stat_t
	if err := unix.Fstat(int(ns), &st); err != nil || st.Ino != r.inode {
		return fmt.Errorf("%s is another namespace now", r.path)
	}
	return nsx.Do(ns, f)
}

// dial begins to connect a socket of the namespace. The first read or write waits for the result,
// so a probe that gets no answer blocks no thread.
func (r netnsRef) dial(proto string, to netip.AddrPort, timeout time.Duration) (*os.File, error) {
	kind, fd := map[string]int{"tcp": unix.SOCK_STREAM, "udp": unix.SOCK_DGRAM}[proto], -1
	family, address := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: to.Addr().As16(), Port: int(to.Port())})
	if to.Addr().Is4() {
		family, address = unix.AF_INET, &unix.SockaddrInet4{Addr: to.Addr().As4(), Port: int(to.Port())}
	}
	if err := r.do(func() (err error) {
		fd, err = unix.Socket(family, kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		return err
	}); err != nil {
		return nil, err
	}
	if err := unix.Connect(fd, address); err != nil && !errors.Is(err, unix.EINPROGRESS) {
		return nil, errors.Join(err, unix.Close(fd))
	}
	conn := os.NewFile(uintptr(fd), to.String())
	return conn, conn.SetDeadline(time.Now().Add(timeout))
}

// exchange sends a request and returns the reply: by TCP all until the end, by UDP one datagram.
func (r netnsRef) exchange(proto string, to netip.AddrPort, request string, timeout time.Duration) (string, error) {
	return r.exchangeWithSends(maxSends, proto, to, request, timeout)
}

func (r netnsRef) exchangeWithSends(sends int, proto string, to netip.AddrPort, request string, timeout time.Duration) (string, error) {
	conn, err := r.dial(proto, to, timeout)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if proto == "tcp" {
		if request != "" {
			if _, err := conn.WriteString(request); err != nil {
				return "", err
			}
		}
		reply, err := io.ReadAll(conn)
		return string(reply), err
	}
	buf := make([]byte, 1500)
	for sent := 1; ; sent++ {
		last, limit := sent == sends || timeout <= resendInterval, resendInterval
		if last {
			limit = timeout
		}
		if _, err := conn.WriteString(request); err != nil {
			return "", err
		}
		if err := conn.SetDeadline(time.Now().Add(limit)); err != nil {
			return "", err
		}
		if n, err := conn.Read(buf); last || !errors.Is(err, os.ErrDeadlineExceeded) {
			return string(buf[:n]), err
		}
		if err := conn.SetDeadline(time.Time{}); err != nil {
			return "", err
		}
	}
}

// reaches returns an error unless the right port of the right destination answers in full, and sees the given origin.
func (o *observation) reaches(p scenario.Path, origin scenario.Origin, timeout time.Duration) error {
	return o.reachesWithSends(maxSends, p, origin, timeout)
}

func (o *observation) reachesWithSends(sends int, p scenario.Path, origin scenario.Origin, timeout time.Duration) error {
	request := map[string]string{"udp": "?"}[p.Proto]
	reply, err := o.sources[p.From].exchangeWithSends(sends, p.Proto, o.target(p), request, timeout)
	if err != nil {
		return fmt.Errorf("after %d bytes: %w", len(reply), err)
	}
	want := fmt.Sprintf("%s %d ", o.world.TargetName(p), o.world.TargetPort(p))
	client, isTarget := strings.CutPrefix(strings.TrimSpace(reply), want)
	seen, err := netip.ParseAddrPort(client)
	if !isTarget || err != nil || p.Proto == "tcp" && len(reply) != largeReply {
		return fmt.Errorf("%s answers %q in %d bytes, want %q", o.target(p), strings.TrimSpace(reply), len(reply), want)
	}
	if origin == (scenario.Origin{}) {
		return nil
	}
	if addresses := o.originAddresses(origin, p.IPv6); !slices.Contains(addresses, seen.Addr()) {
		return fmt.Errorf("%s sees the source %s, want the %s of %s, %v", o.target(p), seen.Addr(), origin.At, o.world.DescribeSource(origin.Of), addresses)
	}
	return nil
}

// reachesRedialing is reaches for a UDP path, but takes a new socket if the first datagram is lost.
func (o *observation) reachesRedialing(p scenario.Path, origin scenario.Origin, timeout time.Duration) error {
	if err := o.reachesWithSends(1, p, origin, resendInterval); !errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	return o.reachesWithSends(maxSends-1, p, origin, timeout)
}

// isClosed returns an error if a path answers. A datagram carries tag, by which a responder also
// reports one whose answer is lost.
func (o *observation) isClosed(p scenario.Path, tag string) error {
	request := map[string]string{"udp": tag}[p.Proto]
	if reply, _ := o.sources[p.From].exchange(p.Proto, o.target(p), request, 300*time.Millisecond); reply != "" { // any error means closed
		return fmt.Errorf("it is open: %s answers %q", o.target(p), strings.TrimSpace(reply))
	}
	return nil
}

// lookup returns the addresses of a name. A container asks with its own resolver files.
func (o *observation) lookup(l scenario.Lookup) ([]string, error) {
	if l.From.Kind == scenario.FromContainer {
		reply, err := o.sources[l.From].exchange("tcp", controlAddress, map[bool]string{false: "lookup ", true: "lookup6 "}[l.AAAA]+l.Name+"\n", 15*time.Second)
		if err == nil && strings.HasPrefix(reply, "error: ") {
			return nil, errors.New(reply)
		}
		return strings.Fields(reply), err
	}
	name := l.Name
	if !strings.Contains(name, ".") {
		name += ".default.stellar.internal"
	}
	query, err := new(dns.Msg).SetQuestion(name+".", dns.TypeA).Pack()
	if err != nil {
		return nil, err
	}
	reply, err := o.sources[l.From].exchange("udp", netip.AddrPortFrom(o.laptopDNS, 53), string(query), 5*time.Second)
	if err != nil {
		return nil, err
	}
	var msg dns.Msg
	err = msg.Unpack([]byte(reply))
	var addrs []string
	for _, rr := range msg.Answer {
		if a, ok := rr.(*dns.A); ok {
			addrs = append(addrs, a.A.String())
		}
	}
	return addrs, err
}
