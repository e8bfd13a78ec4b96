package netsetup

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/testx/wait"
)

// stream has a server send to a client without end, over a connection that the client has
// opened, and returns the counts of bytes handed to the server's socket and read by the client.
func stream(t *testing.T, network string, client, server *container) (sent, received *atomic.Int64) {
	t.Helper()
	sent, received = new(atomic.Int64), new(atomic.Int64)
	at := netip.AddrPortFrom(server.spec.Addr, 80).String()
	send := func(write func([]byte) error) {
		const size = 100
		for sent.Add(size); write(make([]byte, size)) == nil; sent.Add(size) {
			time.Sleep(time.Millisecond)
		}
	}
	err := server.in(func() error {
		if network == "udp" {
			p, err := net.ListenPacket("udp4", at)
			if err != nil {
				return err
			}
			t.Cleanup(func() { p.Close() })
			go func() {
				if _, from, err := p.ReadFrom(make([]byte, 10)); err == nil {
					send(func(b []byte) error { _, err := p.WriteTo(b, from); return ignore(err, unix.EPERM) })
				}
			}()
			return nil
		}
		l, err := net.Listen("tcp4", at)
		if err != nil {
			return err
		}
		t.Cleanup(func() { l.Close() })
		go func() {
			if c, err := l.Accept(); err == nil {
				t.Cleanup(func() { c.Close() })
				send(func(b []byte) error { _, err := c.Write(b); return err })
			}
		}()
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	conn, err := client.dial(network, server, 80, wait.Timeout)
	if err == nil {
		_, err = conn.Write([]byte("?"))
	}
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		b := make([]byte, 1500)
		for {
			n, err := conn.Read(b)
			if err != nil && !errors.Is(err, unix.ECONNREFUSED) {
				return
			}
			received.Add(int64(n))
		}
	}()
	wait.Until(t, "the stream", func() error {
		if received.Load() == 0 {
			return errors.New("nothing has arrived")
		}
		return nil
	})
	return sent, received
}

func ignore(err error, code unix.Errno) error {
	if errors.Is(err, code) {
		return nil
	}
	return err
}

// TestRevoked: a server that streams over an established connection falls silent when the
// grant is revoked, and stays silent, though its own network may open connections to the
// client's, and also when the kernel has forgotten the connection.
func TestRevoked(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		for _, network := range []string{"tcp", "udp"} {
			t.Run(network, func(t *testing.T) {
				t.Parallel()
				b := newBed(t, mode).ensure()
				there := Grant{From: staging.Prefix, To: b.cfg.Network, Port: 80}
				back := Grant{From: b.cfg.Network, To: staging.Prefix}
				b.setNetworks([]NetworkSpec{staging}, there, back)
				server, client := b.attach("172.16.0.2"), b.attach("172.31.240.1")
				sent, received := stream(t, network, client, server)
				b.setNetworks([]NetworkSpec{staging}, back)
				before := sent.Load()
				const window = 500 * time.Millisecond // in which the server goes on sending
				time.Sleep(window)
				if network == "tcp" { // a UDP server may send to whom it could call
					if err := b.forgetFlows(); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(window)
				if n := received.Load(); n > before {
					t.Errorf("%d bytes arrived that were sent after the grant was revoked", n-before)
				}
			})
		}
	})
}

// forgetFlows has the kernel forget all connections.
func (b *bed) forgetFlows() error {
	c, err := nlx.Dial(netns.NsHandle(b.host.FD), unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer c.Close()
	n, err := c.DeleteFlowsIf(func(nlx.Flow) bool { return true })
	if err == nil && n == 0 {
		return errors.New("the kernel knows no connection")
	}
	return err
}

// crossing is a node with two networks whose containers send to each other.
type crossing struct {
	*bed
	to      map[*container]*container
	arrived seen
}

func newCrossing(t testing.TB, mode func(*Config)) *crossing {
	t.Helper()
	b := newBed(t, mode).ensure()
	b.setNetworks([]NetworkSpec{staging})
	one, two := b.attach("172.16.0.2"), b.attach("172.31.240.1")
	to := map[*container]*container{one: b.attach("172.31.240.2"), two: b.attach("172.16.0.3")}
	return &crossing{b, to, watchContainers(t, to[one], to[two])}
}

// send sends a packet into the other network, in both directions.
func (c *crossing) send() {
	for from, to := range c.to {
		d := c.doorOf(from, "eth0", from.spec.Addr)
		from.raw(c.t, ethernet(d.hop, d.own, unix.ETH_P_IP, udp4(from.spec.Addr, to.spec.Addr, 1000, 1000)))
	}
}

// TestIsolationFlushed: after `nft flush ruleset` the networks are apart again, and stay apart.
func TestIsolationFlushed(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		c := newCrossing(t, mode)
		open := func(want bool) func() error {
			return func() error {
				c.send()
				if n := c.arrived.count(); (n > 0) != want {
					return fmt.Errorf("%d packets crossed", n)
				}
				return nil
			}
		}
		c.host.Run(t, "nft", "flush ruleset")
		wait.Until(t, "packets cross while nothing restores the rules", open(true))
		c.run()
		wait.Until(t, "the networks are apart after the start", open(false))
		for round := range 3 {
			c.host.Run(t, "nft", "flush ruleset")
			wait.Until(t, "the networks are apart after a flush", open(false))
			for range 10 {
				if err := open(false)(); err != nil {
					t.Errorf("round %d: %v", round, err)
				}
			}
		}
	})
}

// TestNetworksRestart: what an earlier process was told holds, and what it has attached stays
// attached; without its record nothing of another network passes until SetNetworks says where
// it belongs.
func TestNetworksRestart(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).ensure()
		grant := Grant{From: b.cfg.Network, To: staging.Prefix, Protocol: unix.IPPROTO_TCP, Port: 80}
		b.setNetworks([]NetworkSpec{staging, prod}, grant)
		all := []*container{b.attach("172.16.0.2"), b.attach("172.31.240.1"), b.attach("10.99.0.1")}
		for _, c := range all {
			c.listen(80)
		}
		right := func() error {
			const want = "1>2 tcp 80"
			if got := strings.Join(openWays(t, all, want, 80), ", "); got != want {
				return fmt.Errorf("open are %q", got)
			}
			return nil
		}
		told, before := b.n.filters.networks.Load(), b.host.Run(t, "ip", "route")
		b.n = b.network()
		b.ensure()
		unnamed, err := newNetworkList(b.n.cfg, []NetworkSpec{{Prefix: staging.Prefix, Subnet: staging.Subnet}, {Prefix: prod.Prefix, Subnet: prod.Subnet}}, told.grants)
		if recalled := b.n.filters.networks.Load(); err != nil || !recalled.equal(unnamed) {
			t.Errorf("recalled %+v, want %+v, %v", recalled, unnamed, err)
		}
		if diff := cmp.Diff(before, b.host.Run(t, "ip", "route")); diff != "" {
			t.Errorf("the restart has changed the host: %s", diff)
		}
		if err := right(); err != nil {
			t.Error(err)
		}
		mustPing(t, b.attach("172.31.240.2"), "172.31.240.1", "192.0.2.254")
		b.quiet()

		b.host.Run(t, "nft", "flush ruleset")
		b.n = b.network()
		b.ensure()
		if _, err := all[1].output("ping", "-n", "-c", "1", "-W", "0.3", "172.16.0.2"); err == nil {
			t.Error("a container of an unknown network reaches the first one")
		}
		b.setNetworks([]NetworkSpec{staging, prod}, grant)
		mustPing(t, all[1], "172.31.240.2", "192.0.2.254")
		if err := right(); err != nil {
			t.Error(err)
		}
	})
}

// TestNetworksRemoved: nothing stays of a network that is gone, and its endpoints do not
// become the first network's.
func TestNetworksRemoved(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).ensure()
		one := b.attach("172.16.0.2")
		before := state(t, b.host)
		b.setNetworks([]NetworkSpec{staging})
		left := b.attach("172.31.240.1")
		b.setNetworks(nil)
		if _, err := left.output("ping", "-n", "-c", "1", "-W", "0.3", "172.16.0.2"); err == nil {
			t.Error("a container of a removed network reaches the first one")
		}
		if _, _, err := b.n.Attach(t.Context(), b.container("172.31.240.2").spec); !errors.Is(err, ErrInvalid) {
			t.Errorf("Attach to a removed network = %v", err)
		}
		if err := b.n.Detach(t.Context(), left.spec.Owner); err != nil {
			t.Fatal(err)
		}
		b.setNetworks(nil)
		// Tables are listed in the order in which they were written.
		if diff := cmp.Diff(sortedLines(before), sortedLines(state(t, b.host))); diff != "" {
			t.Errorf("left is: %s", diff)
		}
		mustPing(t, one, "192.0.2.254")
	})
}

func sortedLines(s string) []string { return slices.Sorted(strings.Lines(s)) }

// TestInternal: a container of an internal network reaches the host and nothing outside the
// cluster; who calls it gets answers. Others leave under the host's address. Published ports
// are reachable from every network.
func TestInternal(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).ensure()
		closed := prod
		closed.Internal = true
		b.setNetworks([]NetworkSpec{staging, closed})
		one, two, three := b.attach("172.16.0.2"), b.attach("172.31.240.1"), b.attach("10.99.0.1")
		mustPing(t, three, "192.0.2.1")
		if _, err := three.output("ping", "-n", "-c", "1", "-W", "0.5", "192.0.2.254"); err == nil {
			t.Error("an internal network has a way out")
		}
		b.lan.Outside.Run(t, "ip", "route", "add", "10.99.0.0/24", "via", "192.0.2.1")
		b.lan.Outside.Run(t, "ping", "-n", "-c", "1", "-W", pingTimeout, "10.99.0.1")
		mustPing(t, two, "192.0.2.254")
		if out := b.seenFrom(two, "ping", "-n", "-c", "1", "-W", pingTimeout, "192.0.2.254"); !strings.Contains(out, "192.0.2.1") || strings.Contains(out, "172.31") {
			t.Errorf("seen outside: %s", out)
		}
		for i, c := range []*container{one, two, three} {
			name, port := fmt.Sprint("c", i), uint16(8000+i)
			serve(t, c.in, name, ":80")
			if err := b.n.Publish(t.Context(), c.spec.Owner, c.spec.Addr, []publish.Port{tcp(port, 80), udp(port, 80)}); err != nil {
				t.Fatal(err)
			}
			for _, from := range []func(func() error) error{one.in, two.in, three.in, b.lan.Outside.Do} {
				for _, network := range []string{"tcp4", "udp4"} {
					if got, err := call(from, network, "", fmt.Sprint("192.0.2.1:", port)); err != nil || !strings.HasPrefix(got, name+" ") {
						t.Errorf("%s by its published port, %s: %q, %v", name, network, got, err)
					}
				}
			}
		}
	})
}
