package netsetup

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx/wait"
)

var (
	staging = NetworkSpec{Name: "staging", Prefix: netip.MustParsePrefix("172.31.240.0/20"), Subnet: netip.MustParsePrefix("172.31.240.0/26")}
	prod    = NetworkSpec{Name: "prod", Prefix: netip.MustParsePrefix("10.99.0.0/16"), Subnet: netip.MustParsePrefix("10.99.0.0/24")}
)

func (b *bed) setNetworks(all []NetworkSpec, grants ...Grant) {
	b.t.Helper()
	if err := b.n.SetNetworks(b.t.Context(), all, grants); err != nil {
		b.t.Fatal(err)
	}
}

// TestNetworks: containers of three networks on one node have what they need, reach their own
// network, the host and the outside, and nobody else.
func TestNetworks(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).ensure()
		b.setNetworks([]NetworkSpec{staging, prod})
		groups := [][]*container{
			{b.attach("172.16.0.2"), b.attach("172.16.0.3")},
			{b.attach("172.31.240.1"), b.attach("172.31.240.2")},
			{b.attach("10.99.0.1"), b.attach("10.99.0.2")},
		}
		for i, group := range groups {
			mustPing(t, group[0], group[1].spec.Addr.String(), "192.0.2.254", "192.0.2.1")
			b.host.Run(t, "ping", "-n", "-c", "1", "-W", pingTimeout, group[0].spec.Addr.String())
			for k, other := range groups {
				if _, err := group[0].output("ping", "-n", "-c", "1", "-W", "0.3", other[0].spec.Addr.String()); (err == nil) != (i == k) {
					t.Errorf("from %s to %s: %v", group[0].spec.Addr, other[0].spec.Addr, err)
				}
			}
		}
		b.quiet()
	})
}

// listen answers TCP and UDP at a port in a container, echoing what it is sent.
func (c *container) listen(port uint16) {
	c.t.Helper()
	var tcp net.Listener
	var udp net.PacketConn
	at := netip.AddrPortFrom(c.spec.Addr, port).String()
	if err := c.ns.Do(func() (err error) {
		if tcp, err = net.Listen("tcp4", at); err != nil {
			return err
		}
		udp, err = net.ListenPacket("udp4", at)
		return err
	}); err != nil {
		c.t.Fatal(err)
	}
	var wait sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	wait.Go(func() {
		for {
			conn, err := tcp.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(ctx, func() { conn.Close() }) // the other end may be out of reach
			wait.Go(func() {
				defer conn.Close()
				_, _ = io.Copy(conn, conn)
			})
		}
	})
	wait.Go(func() {
		b := make([]byte, 1500)
		for {
			n, from, err := udp.ReadFrom(b)
			if err != nil {
				return
			}
			_, _ = udp.WriteTo(b[:n], from)
		}
	})
	c.t.Cleanup(func() { cancel(); tcp.Close(); udp.Close(); wait.Wait() })
}

// dial connects from a container. The connection ends with the test.
func (c *container) dial(network string, to *container, port uint16, timeout time.Duration) (net.Conn, error) {
	var conn net.Conn
	err := c.ns.Do(func() (err error) {
		conn, err = net.DialTimeout(network, netip.AddrPortFrom(to.spec.Addr, port).String(), timeout)
		return err
	})
	if err == nil {
		c.t.Cleanup(func() { conn.Close() })
	}
	return conn, err
}

// says reports whether an answer comes back on a connection.
func says(conn net.Conn, timeout time.Duration) error {
	if _, err := conn.Write([]byte("x")); err != nil {
		return err
	}
	_ = conn.SetReadDeadline(time.Now().Add(timeout))
	_, err := conn.Read(make([]byte, 1))
	return err
}

// openWays tries TCP and UDP at ports from each container to each, all at once, and returns
// what of other containers answers. A way that is not in want gets a short timeout.
func openWays(t *testing.T, all []*container, want string, ports ...uint16) (open []string) {
	t.Helper()
	var mu sync.Mutex
	var tries sync.WaitGroup
	for i, from := range all {
		for k, to := range all {
			for _, network := range []string{"tcp", "udp"} {
				for _, port := range ports {
					tries.Go(func() {
						what, timeout := fmt.Sprintf("%d>%d %s %d", i+1, k+1, network, port), 300*time.Millisecond
						if i == k || slices.Contains(strings.Split(want, ", "), what) {
							timeout = wait.Timeout
						}
						conn, err := from.dial(network, to, port, timeout)
						if err == nil {
							err = says(conn, timeout)
						}
						mu.Lock()
						defer mu.Unlock()
						if i == k && err != nil {
							t.Errorf("%s: %v", what, err)
						} else if i != k && err == nil {
							open = append(open, what)
						}
					})
				}
			}
		}
	}
	tries.Wait()
	slices.Sort(open)
	return open
}

// traffic exchanges a datagram between two containers every 2 ms until stop is called,
// which returns an error if one was lost.
func traffic(t *testing.T, from, to *container) (stop func() error) {
	t.Helper()
	const port = 7
	to.listen(port)
	conn, err := from.dial("udp", to, port, wait.Timeout)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var g errgroup.Group
	g.Go(func() error {
		for last := false; !last; time.Sleep(2 * time.Millisecond) {
			last = ctx.Err() != nil
			if err := says(conn, wait.Timeout); err != nil {
				return err
			}
		}
		return nil
	})
	return func() error { cancel(); return g.Wait() }
}

// TestGrants: what is granted is open from one side, for one port, and nothing else is.
func TestGrants(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).ensure()
		first := b.cfg.Network
		b.setNetworks([]NetworkSpec{staging, prod})
		one, two, three := b.attach("172.16.0.2"), b.attach("172.31.240.1"), b.attach("10.99.0.1")
		for _, c := range []*container{one, two, three} {
			c.listen(80)
			c.listen(81)
		}
		for _, tt := range []struct {
			name   string
			grants []Grant
			open   string // from, to, protocol and port
		}{
			{"none", nil, ""},
			{"a port", []Grant{{From: first, To: staging.Prefix, Protocol: unix.IPPROTO_TCP, Port: 80}}, "1>2 tcp 80"},
			{"a protocol", []Grant{{From: staging.Prefix, To: first, Protocol: unix.IPPROTO_UDP}}, "2>1 udp 80, 2>1 udp 81"},
			{"a port of every protocol", []Grant{{From: prod.Prefix, To: staging.Prefix, Port: 81}}, "3>2 tcp 81, 3>2 udp 81"},
			{"everything", []Grant{{From: first, To: prod.Prefix}}, "1>3 tcp 80, 1>3 tcp 81, 1>3 udp 80, 1>3 udp 81"},
			{"networks that do not exist", []Grant{{From: netip.MustParsePrefix("0.0.0.0/0"), To: prod.Prefix}, {From: prod.Subnet, To: staging.Prefix}}, ""},
		} {
			b.setNetworks([]NetworkSpec{prod, staging}, tt.grants...)
			open := openWays(t, []*container{one, two, three}, tt.open, 80, 81)
			if got := strings.Join(open, ", "); got != tt.open {
				t.Errorf("%s: open are %q, want %q", tt.name, got, tt.open)
			}
		}
	})
}
