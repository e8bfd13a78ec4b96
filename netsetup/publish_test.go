package netsetup

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// in runs fn in a container's network namespace.
func (c *container) in(fn func() error) error {
	f, err := os.Open("/proc/" + strconv.Itoa(c.pid) + "/ns/net")
	if err != nil {
		return err
	}
	defer f.Close()
	return nsx.Do(netns.NsHandle(f.Fd()), fn)
}

// serve answers at a port, by TCP and UDP, with the name and the client's address.
func serve(t testing.TB, in func(func() error) error, name, at string) {
	t.Helper()
	serveFamily(t, in, "4", name, at)
}

// serveFamily is serve for the IP version "4" or "6".
func serveFamily(t testing.TB, in func(func() error) error, version, name, at string) {
	t.Helper()
	err := in(func() error {
		l, err := net.Listen("tcp"+version, at)
		if err != nil {
			return err
		}
		t.Cleanup(func() { l.Close() })
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				fmt.Fprint(c, name, " ", c.RemoteAddr().(*net.TCPAddr).AddrPort().Addr())
				c.Close()
			}
		}()
		p, err := net.ListenPacket("udp"+version, at)
		if err != nil {
			return err
		}
		t.Cleanup(func() { p.Close() })
		go func() {
			b := make([]byte, 100)
			for {
				_, from, err := p.ReadFrom(b)
				if err != nil {
					return
				}
				_, _ = p.WriteTo(fmt.Append(nil, name, " ", from.(*net.UDPAddr).AddrPort().Addr()), from)
			}
		}()
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// call asks a server who it is and who asks; own is the address to ask from, "" any.
func call(in func(func() error) error, network, own, to string) (answer string, err error) {
	return callWithin(wait.Timeout, in, network, own, to)
}

// callClosed is call for a port that must not answer.
func callClosed(in func(func() error) error, network, own, to string) (answer string, err error) {
	return callWithin(time.Second, in, network, own, to)
}

func callWithin(timeout time.Duration, in func(func() error) error, network, own, to string) (answer string, err error) {
	err = in(func() error {
		d := net.Dialer{Timeout: timeout}
		switch {
		case own != "" && strings.HasPrefix(network, "tcp"):
			d.LocalAddr = &net.TCPAddr{IP: net.ParseIP(own)}
		case own != "":
			d.LocalAddr = &net.UDPAddr{IP: net.ParseIP(own)}
		}
		c, err := d.Dial(network, to)
		if err != nil {
			return err
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(timeout))
		if strings.HasPrefix(network, "udp") {
			if _, err := c.Write([]byte("?")); err != nil {
				return err
			}
			b := make([]byte, 100)
			n, err := c.Read(b)
			answer = string(b[:n])
			return err
		}
		all, err := io.ReadAll(c)
		answer = string(all)
		return err
	})
	return answer, err
}

func tcp(host, container uint16) publish.Port {
	return publish.Port{Protocol: unix.IPPROTO_TCP, HostPort: host, Container: container}
}

func udp(host, container uint16) publish.Port {
	return publish.Port{Protocol: unix.IPPROTO_UDP, HostPort: host, Container: container}
}

// publishes attaches a container that publishes ports, and serves in it.
func (b *bed) publishes(addr, at string, ports ...publish.Port) *container {
	b.t.Helper()
	c := b.container(addr)
	if err := b.n.Publish(b.t.Context(), c.spec.Owner, c.spec.Addr, ports); err != nil {
		b.t.Fatal(err)
	}
	var err error
	if c.ep, _, err = b.n.Attach(b.t.Context(), c.spec); err != nil {
		b.t.Fatal(err)
	}
	serve(b.t, c.in, addr, at)
	return c
}

// TestReach: whoever may reach a published port does, by TCP and UDP, and the program sees
// who it is.
func TestReach(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		for _, filtered := range []string{"0", "1"} {
			t.Run("br_netfilter="+filtered, func(t *testing.T) {
				t.Parallel()
				b := newBed(t, mode).ensure()
				setBridgeNetfilter(t, b.host, filtered)
				b.lan.Outside.Run(t, "ip", "address", "add", "198.51.100.7/32", "dev", "lan")
				web := b.publishes("172.16.0.10", ":80", tcp(8080, 80), udp(8080, 80))
				other := b.attach("172.16.0.11")
				serve(t, other.in, "other", ":80")
				b.run()
				for _, c := range []struct {
					who       string
					in        func(func() error) error
					own, to   string
					name, saw string // "": whatever it is
				}{
					{"LAN", b.lan.Outside.Do, "", "192.0.2.1:8080", "172.16.0.10", "192.0.2.254"},
					{"internet", b.lan.Outside.Do, "198.51.100.7", "192.0.2.1:8080", "172.16.0.10", "198.51.100.7"},
					{"host", b.host.Do, "", "192.0.2.1:8080", "172.16.0.10", "192.0.2.1"},
					{"host's 127.0.0.1", b.host.Do, "", "127.0.0.1:8080", "172.16.0.10", ""},
					{"other container", other.in, "", "192.0.2.1:8080", "172.16.0.10", "172.16.0.11"},
					{"other container, by its gateway", other.in, "", b.gateway() + ":8080", "172.16.0.10", "172.16.0.11"},
					{"other container, by the address", other.in, "", "172.16.0.10:80", "172.16.0.10", "172.16.0.11"},
					{"itself", web.in, "", "192.0.2.1:8080", "172.16.0.10", ""},
					{"itself, to another", web.in, "", "172.16.0.11:80", "other", "172.16.0.10"},
				} {
					for _, network := range []string{"tcp4", "udp4"} {
						answer, err := call(c.in, network, c.own, c.to)
						name, saw, _ := strings.Cut(answer, " ")
						if err != nil || name != c.name || c.saw != "" && saw != c.saw {
							t.Errorf("%s by %s to %s: %q, %v; want %s %s", c.who, network, c.to, answer, err, c.name, c.saw)
						}
					}
				}
				b.quiet()
			})
		}
	})
}

// TestNobodyElse: who is not meant to reach a port does not.
func TestNobodyElse(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).ensure()
		b.lan.Outside.Run(t, "ip", "address", "add", "10.9.9.9/32", "dev", "lan")
		local, private := tcp(5432, 80), tcp(6379, 80)
		local.Host, private.Private = netip.MustParseAddr("127.0.0.1"), true
		b.publishes("172.16.0.10", ":80", local, private)
		other := b.attach("172.16.0.11")
		serve(t, b.host.Do, "host", "127.0.0.1:7000")
		for _, c := range []struct {
			who     string
			in      func(func() error) error
			own, to string
			reached bool
		}{
			{"host", b.host.Do, "", "127.0.0.1:5432", true},
			{"host", b.host.Do, "", "192.0.2.1:5432", false},
			{"LAN", b.lan.Outside.Do, "", "192.0.2.1:5432", false},
			{"private client", b.lan.Outside.Do, "10.9.9.9", "192.0.2.1:6379", true},
			{"other client", b.lan.Outside.Do, "", "192.0.2.1:6379", false},
			{"host", b.host.Do, "", "127.0.0.1:6379", true},
			{"container", other.in, "", "192.0.2.1:6379", true},
		} {
			try := callClosed
			if c.reached {
				try = call
			}
			if answer, err := try(c.in, "tcp4", c.own, c.to); (err == nil) != c.reached {
				t.Errorf("%s to %s: %q, %v; want reached: %v", c.who, c.to, answer, err, c.reached)
			}
		}
		// A container has no 127.0.0.1 of its own here, and sends there by its gateway.
		for _, flushed := range []bool{false, true} {
			if flushed {
				b.host.Run(t, "nft", "flush", "ruleset")
			}
			other.run("ip", "address", "flush", "dev", "lo")
			other.run("sysctl", "-qw", "net.ipv4.conf.eth0.route_localnet=1")
			other.run("ip", "route", "replace", "127.0.0.1", "via", b.gateway(), "dev", "eth0", "onlink")
			for _, port := range []string{"7000", "5432"} {
				if answer, err := callClosed(other.in, "tcp4", "172.16.0.11", "127.0.0.1:"+port); err == nil {
					t.Errorf("rules flushed: %v: a container reaches port %s of the host's 127.0.0.1: %q", flushed, port, answer)
				}
			}
		}
		if err := b.n.Cleanup(t.Context()); err != nil {
			t.Fatal(err)
		}
		if out := b.host.Run(t, "nft", "list", "ruleset"); strings.Contains(out, "stellar") {
			t.Errorf("cleanup leaves\n%s", out)
		}
	})
}

// TestTaken: a port belongs to one container, and not to one when a program of the host has it.
func TestTaken(t *testing.T) {
	t.Parallel()
	b := newBed(t).ensure()
	b.publishes("172.16.0.10", ":80", tcp(8080, 80))
	serve(t, b.host.Do, "host", "127.0.0.1:7000")
	next := b.container("172.16.0.11")
	one := tcp(8080, 80)
	one.Host = netip.MustParseAddr("192.0.2.1")
	for _, want := range []publish.Port{tcp(8080, 81), one} {
		err := b.n.Publish(t.Context(), next.spec.Owner, next.spec.Addr, []publish.Port{tcp(8081, 80), want})
		if taken, ok := errors.AsType[*publish.TakenError](err); !ok || taken.Owner != owner("c-172.16.0.10") {
			t.Errorf("%s: %v", want, err)
		}
	}
	err := b.n.Publish(t.Context(), next.spec.Owner, next.spec.Addr, []publish.Port{tcp(7000, 80)})
	if taken, ok := errors.AsType[*publish.TakenError](err); !ok || !strings.Contains(taken.Program, "netsetup.test (pid ") {
		t.Errorf("a program's port: %v", err)
	}
	if _, err := callClosed(b.lan.Outside.Do, "tcp4", "", "192.0.2.1:8081"); err == nil {
		t.Error("a port of a refused request is open")
	}
	one.HostPort = 7000 // where the program does not listen
	if err := b.n.Publish(t.Context(), next.spec.Owner, next.spec.Addr, []publish.Port{one}); err != nil {
		t.Error(err)
	}
}

// TestOutlives: what is published works while no agent runs, also on 127.0.0.1, the next one
// takes it over, and takes back what belongs to nobody any more.
func TestOutlives(t *testing.T) {
	t.Parallel()
	need.Programs(t, "tc")
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).ensure()
		c := b.publishes("172.16.0.10", ":80", tcp(8080, 80))
		gone := b.publishes("172.16.0.11", ":80", tcp(8081, 80))
		works := func(when string) {
			t.Helper()
			for _, client := range []func(func() error) error{b.lan.Outside.Do, b.host.Do} {
				if _, err := call(client, "tcp4", "", "192.0.2.1:8080"); err != nil {
					t.Errorf("%s: %v", when, err)
				}
			}
			if _, err := call(b.host.Do, "tcp4", "", "127.0.0.1:8080"); err != nil {
				t.Errorf("%s: %v", when, err)
			}
		}
		b.n.Close()
		works("no agent")
		b.host.Run(t, "ip", "link", "delete", gone.ep.HostIfname) // as when its container ends
		b.n = b.network()
		b.run()
		works("another agent")
		b.quiet()
		if err := b.hostSays("8081", "nft", "list", "ruleset"); err == nil {
			t.Error("the port of a container that has ended is still published")
		}
		next := b.container("172.16.0.12")
		err := b.n.Publish(t.Context(), next.spec.Owner, next.spec.Addr, []publish.Port{tcp(8080, 80)})
		if taken, ok := errors.AsType[*publish.TakenError](err); !ok || taken.Owner != c.spec.Owner {
			t.Errorf("the port is forgotten: %v", err)
		}
		b.host.Run(t, "nft", "flush", "ruleset")
		b.host.Run(t, "tc", "qdisc", "del", "dev", c.ep.HostIfname, "clsact")
		wait.Until(t, "the filter is back", func() error {
			return b.hostSays("direct-action", "tc", "filter", "show", "dev", c.ep.HostIfname, "ingress")
		})
		wait.Until(t, "the rules are back", func() error { return b.hostSays("8080", "nft", "list", "ruleset") })
		works("repaired")
	})
}

// talker is a client outside that goes on sending datagrams to port 53 of the host.
func (b *bed) talker() net.Conn {
	b.t.Helper()
	var client net.Conn
	if err := b.lan.Outside.Do(func() (err error) { client, err = net.Dial("udp4", "192.0.2.1:53"); return err }); err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { client.Close() })
	return client
}

// led returns nil if the container answers the client's next datagram.
func (c *container) led(client net.Conn) error {
	return c.ledWithin(20*time.Millisecond, client)
}

func (c *container) ledWithin(timeout time.Duration, client net.Conn) error {
	answer := make([]byte, 100)
	_ = client.SetDeadline(time.Now().Add(timeout))
	if _, err := client.Write([]byte("?")); err != nil { // of the one before
		return err
	}
	n, err := client.Read(answer)
	if want := c.spec.Addr.String(); err == nil && !strings.HasPrefix(string(answer[:n]), want+" ") {
		return fmt.Errorf("%q answers, not %s", answer[:n], want)
	}
	return err
}

// TestRepublished: a UDP client that sends all the time is led to whoever publishes the port.
func TestRepublished(t *testing.T) {
	t.Parallel()
	const rounds = 30
	b := newBed(t, routedMode).ensure()
	b.run()
	turns := []*container{b.publishes("172.16.0.10", ":80"), b.publishes("172.16.0.11", ":80")}
	client := b.talker()
	for i := range rounds {
		now, before := turns[i%2], turns[(i+1)%2]
		if err := b.n.Publish(t.Context(), before.spec.Owner, before.spec.Addr, nil); err != nil {
			t.Fatal(err)
		}
		_ = now.led(client) // for a port that nobody publishes
		if err := b.n.Publish(t.Context(), now.spec.Owner, now.spec.Addr, []publish.Port{udp(53, 80)}); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, fmt.Sprintf("the client is led right after %d changes", i), func() error { return now.led(client) })
	}
}

// TestRepublishedByTheDead: the same when the agent died before it had seen to that. A client that
// is led right is not disturbed.
func TestRepublishedByTheDead(t *testing.T) {
	t.Parallel()
	need.Programs(t, "conntrack")
	b := newBed(t).ensure()
	before, now := b.publishes("172.16.0.10", ":80", udp(53, 80)), b.publishes("172.16.0.11", ":80")
	client := b.talker()
	wait.Until(t, "the first container answers", func() error { return before.led(client) })
	if err := errors.Join(b.n.Publish(t.Context(), before.spec.Owner, before.spec.Addr, nil),
		b.n.Publish(t.Context(), now.spec.Owner, now.spec.Addr, []publish.Port{udp(53, 80)})); err != nil {
		t.Fatal(err)
	}
	if err := before.ledWithin(wait.Timeout, client); err != nil {
		t.Fatalf("nothing is to be mended: %v", err)
	}
	b.n.Close()
	b.n = b.network()
	stop := b.run()
	wait.Until(t, "the second container answers", func() error { return now.led(client) })

	stop() // Otherwise it repairs the rules while its successor writes them.
	again := b.network()
	if err := errors.Join(again.Ensure(t.Context()), again.Publish(t.Context(), before.spec.Owner, before.spec.Addr, nil), again.ports.forgetMoved(t.Context())); err != nil {
		t.Fatal(err)
	}
	if err := b.hostSays("src=172.16.0.11 ", "conntrack", "-L", "-p", "udp", "--orig-port-dst", "53"); err != nil {
		t.Errorf("the client's connection is forgotten: %v", err)
	}
}

// TestWithdrawnByTheDead: a port that the agent withdrew just before it died leads nowhere.
func TestWithdrawnByTheDead(t *testing.T) {
	t.Parallel()
	b := newBed(t).ensure()
	c := b.publishes("172.16.0.10", ":80", udp(53, 80))
	client := b.talker()
	wait.Until(t, "the container answers", func() error { return c.led(client) })
	if err := b.n.Publish(t.Context(), c.spec.Owner, c.spec.Addr, nil); err != nil {
		t.Fatal(err)
	}
	b.n = b.network()
	if err := b.ensure().n.ports.forgetMoved(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := b.host.Do(func() error {
		conn, err := nlx.Dial(netns.None(), unix.NETLINK_NETFILTER)
		if err != nil {
			return err
		}
		defer conn.Close()
		flows, err := conn.Flows()
		for _, f := range flows {
			if f.ReplySrc.Addr() == c.spec.Addr {
				t.Errorf("a flow still leads to the container: %+v", f)
			}
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
}

// TestOthersAnswers: to publish port 53 ends no question that a container has asked elsewhere.
func TestOthersAnswers(t *testing.T) {
	t.Parallel()
	b := newBed(t).ensure()
	serve(t, b.lan.Outside.Do, "outside", ":53")
	c := b.attach("172.16.0.10")
	ask := func() string {
		answer, err := call(c.in, "udp4", "", "192.0.2.254:53")
		if err != nil {
			t.Fatal(err)
		}
		return answer
	}
	ask()
	remembered := func() (n int) {
		conn, err := nlx.Dial(netns.NsHandle(b.host.FD), unix.NETLINK_NETFILTER)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		flows, err := conn.Flows()
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range flows {
			if f.Dst.Port() == 53 && f.Dst.Addr().String() == "192.0.2.254" {
				n++
			}
		}
		return n
	}
	before := remembered()
	if err := b.n.Publish(t.Context(), c.spec.Owner, c.spec.Addr, []publish.Port{udp(53, 80)}); err != nil {
		t.Fatal(err)
	}
	if err := b.n.ports.forgetMoved(t.Context()); err != nil {
		t.Fatal(err)
	}
	if after := remembered(); before == 0 || after != before {
		t.Errorf("%d questions were under way, %d are now", before, after)
	}
}
