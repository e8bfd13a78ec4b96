//go:build release

package integration

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

const (
	manyPorts   = 10_000 // published beside the one that is measured
	portCallers = 8
	portRounds  = 21
)

// benchPorts measures what clients of another host get from a container by its address and by
// a published port, and how long it takes to publish one more port.
func benchPorts(b *testing.B, t *table) {
	for _, mode := range []ipam.Mode{ipam.ModeBridge, ipam.ModeRouted} {
		p := newPortBench(b, mode)
		in := fmt.Sprintf(", mode %s", mode)
		p.publish(b, p.web, port(8080, 80))
		one := p.compare(b, t, "1 port published"+in, "192.0.2.1:8080")
		p.publishMany(b)
		full := p.compare(b, t, "10,000 ports published"+in, "192.0.2.1:8080")
		t.ratio("published / by the address, 1 port"+in, one[1], one[0])
		t.ratio("published / by the address, 10,000 ports"+in, full[1], full[0])

		tcp, udp := p.one(b, unix.IPPROTO_TCP), p.one(b, unix.IPPROTO_UDP)
		t.spread("publish one more than 10,000, TCP"+in, "ms", tcp)
		t.spread("publish one more than 10,000, UDP"+in, "ms", udp)
	}
}

func port(host, container uint16) publish.Port {
	return publish.Port{Protocol: unix.IPPROTO_TCP, HostPort: host, Container: container}
}

// portBench is a host with three containers, of which one serves, and another host.
type portBench struct {
	lan               *testx.LAN
	host              *testx.NetNS
	net               *netsetup.Network
	web, other, third *portHolder
}

type portHolder struct {
	ns    *testx.NetNS
	owner ipam.Owner
	addr  netip.Addr
}

func newPortBench(b *testing.B, mode ipam.Mode) *portBench {
	b.Helper()
	p := &portBench{lan: testx.NewLAN(b, 1)}
	p.host = p.lan.Hosts[0]
	hostns, err := os.Open(p.host.Path)
	check := func(err error) {
		b.Helper()
		if err != nil {
			b.Fatal(err)
		}
	}
	check(err)
	b.Cleanup(func() { hostns.Close() })
	p.net, err = netsetup.New(netsetup.Config{Node: benchNode, Mode: mode, Masquerade: true, HostNS: hostns,
		Network: netip.MustParsePrefix("172.16.0.0/12"), Subnet: netip.MustParsePrefix("172.16.0.0/22")})
	check(err)
	b.Cleanup(func() { p.net.Close() })
	check(p.net.Ensure(b.Context()))
	p.lan.Outside.Run(b, "ip", "route", "add", "172.16.0.0/12", "via", "192.0.2.1")
	for i, h := range []**portHolder{&p.web, &p.other, &p.third} {
		ns := testx.NewNetNS(b)
		*h = &portHolder{ns, ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "default", ID: ns.Name, Created: 1, Interface: "eth0"}, netip.AddrFrom4([4]byte{172, 16, 1, byte(10 + i)})}
		target, err := p.net.OpenPath(ns.Path)
		check(err)
		defer target.Close()
		_, _, err = p.net.Attach(b.Context(), netsetup.Spec{Owner: (*h).owner, Addr: (*h).addr, DefaultRoute: true, NS: target})
		check(err)
	}
	accept(b, p.web.ns, ":80", func(c net.Conn) { c.Close() })
	return p
}

func (p *portBench) publish(b *testing.B, h *portHolder, ports ...publish.Port) {
	b.Helper()
	if err := p.net.Publish(b.Context(), h.owner, h.addr, ports); err != nil {
		b.Fatal(err)
	}
}

// publishMany publishes manyPorts ports of a container that is not measured.
func (p *portBench) publishMany(b *testing.B) {
	var many []publish.Port
	for i := range manyPorts {
		many = append(many, port(uint16(20_000+i), 80))
	}
	p.publish(b, p.other, many...)
}

// accept serves at an address of a namespace until the benchmark ends.
func accept(b *testing.B, ns *testx.NetNS, at string, serve func(net.Conn)) {
	b.Helper()
	var l net.Listener
	if err := ns.Do(func() (err error) { l, err = net.Listen("tcp4", at); return err }); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go serve(c)
		}
	}()
}

// compare counts new connections a second, in turns: by the container's address, then by the
// others.
func (p *portBench) compare(b *testing.B, t *table, what string, others ...string) []samples {
	b.Helper()
	var sides []func() float64
	for _, to := range append([]string{p.web.addr.String() + ":80"}, others...) {
		sides = append(sides, func() float64 { return p.connections(b, to) })
	}
	rows := alternate("new connections, "+what, scaled(portRounds), sides...)
	t.spread("new connections by the container's address, "+what, "/s", rows[0])
	for _, r := range rows[1:] {
		t.spread("  by a port of the host", "/s", r)
	}
	return rows
}

// connections opens connections for half a second, each until the server closes it. The host has
// forgotten those before: what it remembers of them would cost the next ones more and more.
func (p *portBench) connections(b *testing.B, to string) float64 {
	h, err := netlink.NewHandleAt(netns.NsHandle(p.host.FD), unix.NETLINK_NETFILTER)
	if err != nil {
		b.Fatal(err)
	}
	defer h.Close()
	if err := h.ConntrackTableFlush(netlink.ConntrackTable); err != nil {
		b.Fatal(err)
	}
	var done atomic.Int64
	end := time.Now().Add(500 * time.Millisecond)
	errs := make(chan error, portCallers)
	for range portCallers {
		go func() {
			errs <- p.lan.Outside.Do(func() error {
				for time.Now().Before(end) {
					c, err := net.DialTimeout("tcp4", to, quiet)
					if err != nil {
						return err
					}
					_, err = io.Copy(io.Discard, c)
					// By a port or not, the container sees the same addresses. One that it still
					// waits to forget would hold up the next connection from there.
					err = errors.Join(err, c.(*net.TCPConn).SetLinger(0), c.Close())
					if err != nil {
						return err
					}
					done.Add(1)
				}
				return nil
			})
		}()
	}
	for range portCallers {
		if err := <-errs; err != nil {
			b.Fatal(err)
		}
	}
	return float64(done.Load()) * 2
}

// one publishes one more port, over and over.
func (p *portBench) one(b *testing.B, protocol uint8) (took samples) {
	for i := range scaled(200) {
		extra := port(uint16(40_000+i), 80)
		extra.Protocol = protocol
		begin := time.Now()
		p.publish(b, p.third, extra)
		took.add(time.Since(begin))
	}
	return took
}
