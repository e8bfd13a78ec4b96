package netsetup

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/testx/wait"
)

// TestFailedReplyRoute makes the kernel reject the route for one forwarded port's replies.
// Connections to other forwarded ports must survive.
func TestFailedReplyRoute(t *testing.T) {
	t.Parallel()
	b := newBed(t).ensure()
	web := b.attach("172.16.0.2")
	serve(t, web.in, "web", ":80")
	listener := portforward.Listener{Destination: portforward.Destination{Ports: publish.Range{Port: udp(8080, 80), Count: 1}, Addr: web.spec.Addr}}
	spec := portforward.Spec{Listeners: []portforward.Listener{listener}}
	if err := b.n.SetPortForwards(t.Context(), spec); err != nil {
		t.Fatal(err)
	}
	if _, err := call(b.lan.Outside.Do, "udp4", "", "192.0.2.1:8080"); err != nil {
		t.Fatal(err)
	}

	// The kernel refuses a broadcast address as the next hop of a route.
	via := netip.MustParseAddr("192.0.2.255")
	target := portforward.Target{
		Destination: portforward.Destination{Ports: publish.Range{Port: tcp(20000, 80), Count: 1}, Addr: web.spec.Addr},
		From:        []netip.Addr{netip.MustParseAddr("172.16.7.255")}, Via: via,
	}
	b.host.Run(t, "ip", "neigh", "replace", via.String(), "lladdr", "02:00:00:00:00:01", "dev", "eth0")
	spec.Targets = []portforward.Target{target}
	if err := b.n.SetPortForwards(t.Context(), spec); err == nil {
		t.Fatal("the kernel has accepted the route")
	}
	if flows := b.host.Run(t, "conntrack", "-L", "-p", "udp", "--orig-port-dst", "8080"); !strings.Contains(flows, "172.16.0.2") {
		t.Errorf("the other port's connection has ended: %s", flows)
	}
	if state := b.n.PortForwards(); state.Host.RouteError(state.Spec, target) == nil {
		t.Errorf("the target has no error: %+v", state)
	}
}

// TestPortAllowList changes the allow-list of a forwarded port while a client has a UDP flow to it.
func TestPortAllowList(t *testing.T) {
	t.Parallel()
	b := newBed(t).ensure()
	web, neighbour := b.attach("172.16.0.2"), b.attach("172.16.0.3")
	serve(t, web.in, "web", ":80")
	b.host.Run(t, "sysctl", "-qw", "net.netfilter.nf_conntrack_udp_timeout=600") // The flow must outlive a stall of the test.
	setList := func(clients ...netip.Prefix) {
		t.Helper()
		var spec portforward.Spec
		for _, port := range []publish.Port{tcp(8080, 80), udp(8081, 81)} {
			to := portforward.Destination{Ports: publish.Range{Port: port, Count: 1}, Addr: web.spec.Addr}
			spec.Listeners = append(spec.Listeners, portforward.Listener{Destination: to, Restricted: true, Clients: clients})
		}
		if err := b.n.SetPortForwards(t.Context(), spec); err != nil {
			t.Fatal(err)
		}
	}
	calls := func(who string, in func(func() error) error) {
		t.Helper()
		wait.Until(t, who+" reaches the port", func() error {
			_, err := call(in, "tcp4", "", "192.0.2.1:8080")
			return err
		})
	}
	client, server := listenUDP(t, b.lan.Outside.Do, 5000), listenUDP(t, web.in, 81)
	clientAddr, portAddr := netip.MustParseAddrPort("192.0.2.254:5000"), netip.MustParseAddrPort("192.0.2.1:8081")
	// exchange waits until both ends receive the tag, and fails if one of them receives a datagram of the closed period.
	exchange := func(tag string) {
		t.Helper()
		awaitDatagram(t, client, portAddr, server, tag)
		awaitDatagram(t, server, clientAddr, client, tag)
	}
	listed := netip.PrefixFrom(clientAddr.Addr(), 32)
	setList(listed)
	calls("the listed client", b.lan.Outside.Do)
	exchange("before")

	for _, others := range [][]netip.Prefix{{netip.MustParsePrefix("203.0.113.0/24")}, nil} {
		setList(others...)
		for from, to := range map[*net.UDPConn]netip.AddrPort{client: portAddr, server: clientAddr} {
			if _, err := from.WriteToUDPAddrPort([]byte(forbiddenDatagram), to); err != nil {
				t.Fatal(err)
			}
		}
		if answer, err := callClosed(b.lan.Outside.Do, "tcp4", "", "192.0.2.1:8080"); err == nil {
			t.Errorf("with the list %v, an unlisted client gets the answer %q", others, answer)
		}
		calls("the host", b.host.Do)
		calls("a container", neighbour.in)
	}
	setList(listed)
	exchange("after")
}

const forbiddenDatagram = "forbidden"

func listenUDP(t *testing.T, in func(func() error) error, port int) (conn *net.UDPConn) {
	t.Helper()
	if err := in(func() (err error) { conn, err = net.ListenUDP("udp4", &net.UDPAddr{Port: port}); return err }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// awaitDatagram sends the tag until the receiver has it. It fails the test if a forbiddenDatagram has arrived earlier.
func awaitDatagram(t *testing.T, sender *net.UDPConn, to netip.AddrPort, receiver *net.UDPConn, tag string) {
	t.Helper()
	wait.Until(t, "the datagram "+tag+" arrives", func() error {
		_, err := sender.WriteToUDPAddrPort([]byte(tag), to)
		err = errors.Join(err, receiver.SetReadDeadline(time.Now().Add(time.Second)))
		for buf := make([]byte, 100); err == nil; {
			var n int
			n, err = receiver.Read(buf)
			switch string(buf[:n]) {
			case tag:
				return nil
			case forbiddenDatagram:
				t.Errorf("a datagram of an unlisted client's flow has reached %s", receiver.LocalAddr())
			}
		}
		return err
	})
}
