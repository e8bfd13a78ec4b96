package netsetup

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/testx/wait"
)

var meshOnB = NetworkSpec{Name: mesh.Name, Prefix: mesh.Prefix, Subnet: netip.MustParsePrefix("172.31.193.0/24")}

// dockerPair is a test setup of two nodes, a and b. Each node has a Docker bridge in the network "mesh", and a firewall
// that drops packets whose conntrack state is invalid.
type dockerPair struct {
	*fastPair
	// These containers run on node a. Each has two IP addresses:
	//   - client: 172.31.192.2 from Stellar, 172.31.192.130 from Docker
	//   - near: 172.31.192.3 from Stellar, 172.31.192.131 from Docker
	client, near *container
	// This container runs on node b. It has two IP addresses: 172.31.193.2 from Stellar, 172.31.193.130 from Docker.
	far       *container
	listeners map[*container]*net.TCPListener
}

func newDockerPair(t *testing.T, onA, onB bool) *dockerPair {
	t.Helper()
	p := &dockerPair{fastPair: newFastPair(t, routedMode, onA, onB), listeners: map[*container]*net.TCPListener{}}
	for i, b := range []*bed{p.a, p.b} {
		b.host.Run(t, "sh", "-ec", fmt.Sprintf(`ip link add %[1]s address 02:42:00:00:00:0%[2]d up type bridge; ip address add 172.31.%[3]d.128/20 dev %[1]s
			sysctl -qw net.ipv4.ip_forward=1
			nft 'table inet strict { chain forward { type filter hook forward priority 0; ct state invalid drop; }; }'`, meshBridge, i, 192+i))
	}
	p.setUpA()
	p.b.setNetworks([]NetworkSpec{stagingOnB, meshOnB})
	p.b.routeTo([]PlainSubnet{{Prefix: mesh.Subnet}, {Prefix: staging.Subnet}}, "192.0.2.1")
	p.client, p.near, p.far = p.a.dockerServer("172.31.192.2"), p.a.dockerServer("172.31.192.3"), p.b.dockerServer("172.31.193.2")
	return p
}

// setUpA configures node a with its networks and with the routes to the subnets of node b.
func (p *dockerPair) setUpA() {
	p.a.setNetworks([]NetworkSpec{staging, mesh})
	p.a.routeTo([]PlainSubnet{{Prefix: meshOnB.Subnet}, {Prefix: stagingOnB.Subnet}}, "192.0.2.2")
}

// dockerServer attaches a new container to the Docker bridge, and starts a server on its port 80. The argument is the
// container's Stellar address. Adding 128 to the last octet gives the container's Docker-assigned address.
func (b *bed) dockerServer(lease string) *container {
	b.t.Helper()
	own := netip.MustParseAddr(lease).As4()
	own[3] += 128
	c := b.onBridge(lease, netip.AddrFrom4(own).String())
	if _, err := b.n.DockerNetwork(b.t.Context(), mesh.Name); err != nil {
		b.t.Fatal(err)
	}
	var err error
	if c.ep, _, err = b.n.Attach(b.t.Context(), c.spec); err != nil {
		b.t.Fatal(err)
	}
	serve(b.t, c.in, lease, ":80")
	return c
}

// computeChecksums disables the container's transmit checksum offload. With offload enabled, the receiver would not
// verify the checksums of the container's packets.
func (c *container) computeChecksums() {
	c.t.Helper()
	err := c.in(func() error {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		defer func() { _ = unix.Close(fd) }() // The socket sends no data, so an error from Close is harmless.
		request := struct {
			name  [unix.IFNAMSIZ]byte
			value *[2]uint32
			_     [16]byte
		}{name: [unix.IFNAMSIZ]byte{'e', 't', 'h', '0'}, value: &[2]uint32{unix.ETHTOOL_STXCSUM, 0}}
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SIOCETHTOOL, uintptr(unsafe.Pointer(&request))); errno != 0 {
			return errno
		}
		return nil
	})
	if err != nil {
		c.t.Fatal(err)
	}
}

// expectAnswer sends a request over UDP and over TCP, and checks that each answer equals want. If fast is true, the
// node's fast path must carry at least one packet of each exchange. Otherwise it must carry no packet.
func (b *bed) expectAnswer(fast bool, from *container, to, want string) {
	b.t.Helper()
	for _, network := range []string{"udp", "tcp"} {
		before := b.settledPackets()
		got, err := call(from.in, network, "", to)
		if carried := b.settledPackets() - before; err != nil || got != want || fast != (carried > 0) {
			b.t.Errorf("%s to %s by %s: got %q, %v, with %d packets on the fast path; want %q, and the fast path used = %t",
				from.spec.Addr, to, network, got, err, carried, want, fast)
		}
	}
}

// TestFastPathDocker checks that servers see the same client addresses whether the fast path is enabled on neither
// node, on one node or on both nodes.
func TestFastPathDocker(t *testing.T) {
	t.Parallel()
	for _, on := range [][2]bool{{false, false}, {true, false}, {true, true}} {
		t.Run(fmt.Sprint(on), func(t *testing.T) {
			p := newDockerPair(t, on[0], on[1])
			a, fast := p.a, on[0]
			labelled, other := p.b.server("172.31.193.3"), p.b.server("172.31.240.66")
			a.server("172.31.192.4")
			for _, offload := range []bool{true, false} {
				if !offload {
					p.client.computeChecksums()
					p.far.computeChecksums()
				}
				a.expectAnswer(fast, p.client, "172.31.192.131:80", "172.31.192.3 172.31.192.130")
				a.expectAnswer(fast, p.client, "172.31.193.2:80", "172.31.193.2 172.31.192.2")
				a.expectAnswer(fast, p.far, "172.31.192.2:80", "172.31.192.2 172.31.193.2")
			}
			a.expectAnswer(fast, p.client, "172.31.193.3:80", "172.31.193.3 172.31.192.2")
			a.expectAnswer(fast, labelled, "172.31.192.2:80", "172.31.192.2 172.31.193.3")
			a.expectAnswer(fast, p.client, "172.31.193.130:80", "172.31.193.2 172.31.192.2")
			a.expectAnswer(false, p.far, "172.31.192.130:80", "172.31.192.2 172.31.193.2")
			a.expectAnswer(false, p.client, "172.31.192.4:80", "172.31.192.4 172.31.192.2")
			a.expectClosed(other, "172.31.192.2:80")
			a.expectClosed(p.client, "172.31.240.66:80")
			if got := a.n.OnFastPath(p.client.spec.Addr, p.far.spec.Addr, false); got != fast || a.n.OnFastPath(p.client.ep.DockerAddr, p.far.spec.Addr, false) {
				t.Errorf("OnFastPath = %t", got)
			}

			p.near.run("ip", "address", "add", "172.31.192.130/32", "dev", "eth0") // Spoof the address of p.client.
			before := a.settledPackets()
			_, _ = callClosed(p.near.in, "tcp", "172.31.192.130", "172.31.193.3:81") // Only the packet count matters.
			if carried := a.settledPackets() - before; carried > 0 {
				t.Errorf("the fast path has carried %d packets with another port's source", carried)
			}
		})
	}
}

// TestFastPathDockerPublishedPorts checks that the replies from a Docker-published port stay off the fast path.
// The replies need conntrack to reverse Docker's DNAT. They are easy to mistake for fast path traffic, because the
// addresses and ports look the same.
func TestFastPathDockerPublishedPorts(t *testing.T) {
	p := newDockerPair(t, true, false)
	setBridgeNetfilter(t, p.a.host, "1")
	p.a.host.Run(t, "nft", `table ip docker { chain published { type nat hook prerouting priority dstnat;
		ip daddr { 172.31.192.127, 192.0.2.1 } meta l4proto { tcp, udp } th dport { 7, 80 } dnat to 172.31.192.131; }; }`)
	p.a.n.fast.sync()
	p.a.expectAnswer(false, p.client, "192.0.2.1:80", "172.31.192.3 172.31.192.130")
	p.a.expectAnswer(false, p.far, "172.31.192.127:80", "172.31.192.3 172.31.193.2")
	p.a.expectAnswer(true, p.far, "172.31.192.3:80", "172.31.192.3 172.31.193.2")

	for port, to := range map[int]string{4000: "172.31.192.127", 4001: "172.31.192.131"} {
		// Create a stale connection entry in the fast path. Removing the subnets hides the TCP reset from the fast
		// path, so the entry stays. The next connection then reuses the same ports.
		earlier := p.connect(p.far, p.near, "172.31.192.3", port)
		p.a.n.SetPlainSubnets(nil)
		earlier.reset()
		p.setUpA()
		p.connect(p.far, p.near, to, port).exchange()
	}
}

// connection is both ends of a TCP connection.
type connection struct {
	t              *testing.T
	client, server *net.TCPConn
}

// dialerFrom returns a dialer whose connections may share a source port.
func dialerFrom(port int, timeout time.Duration) *net.Dialer {
	return &net.Dialer{Timeout: timeout, LocalAddr: &net.TCPAddr{Port: port}, Control: func(_, _ string, c syscall.RawConn) (err error) {
		controlErr := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEADDR, 1) })
		return errors.Join(controlErr, err)
	}}
}

// listener returns a container's listener on port 7.
func (p *dockerPair) listener(c *container) *net.TCPListener {
	p.t.Helper()
	if p.listeners[c] == nil {
		if err := c.in(func() (err error) { p.listeners[c], err = net.ListenTCP("tcp4", &net.TCPAddr{Port: 7}); return err }); err != nil {
			p.t.Fatal(err)
		}
		p.t.Cleanup(func() { _ = p.listeners[c].Close() }) // A Close error is harmless after the test.
	}
	return p.listeners[c]
}

// connect opens a TCP connection between two containers by dialing addr:7. If fromPort is 0, any source port is used.
func (p *dockerPair) connect(from, to *container, addr string, fromPort int) connection {
	p.t.Helper()
	listener := p.listener(to)
	var client, server net.Conn
	var err error
	d := dialerFrom(fromPort, wait.Timeout)
	if err = from.in(func() (err error) { client, err = d.Dial("tcp4", addr+":7"); return err }); err == nil {
		_ = listener.SetDeadline(time.Now().Add(wait.Timeout))
		server, err = listener.Accept()
	}
	if err != nil {
		p.t.Fatalf("connect to %s: %v", addr, err)
	}
	c := connection{p.t, client.(*net.TCPConn), server.(*net.TCPConn)}
	p.t.Cleanup(c.reset)
	return c
}

// exchange sends a megabyte in each direction. The server sends first, which tests that conntrack knows the connection.
// On an unknown connection, conntrack would mistake the first sender for the client.
func (c connection) exchange() {
	c.t.Helper()
	for _, way := range [][2]*net.TCPConn{{c.server, c.client}, {c.client, c.server}} {
		data := make([]byte, 1<<20)
		_ = way[1].SetReadDeadline(time.Now().Add(wait.Timeout))
		go func() { _, _ = way[0].Write(make([]byte, len(data))) }() // If the write fails, ReadFull below fails too.
		if _, err := io.ReadFull(way[1], data); err != nil {
			c.t.Fatalf("from %s to %s: %v", way[0].LocalAddr(), way[1].LocalAddr(), err)
		}
	}
}

// reset closes both ends without TIME_WAIT.
func (c connection) reset() {
	for _, end := range []*net.TCPConn{c.client, c.server} {
		_ = end.SetLinger(0)
		_ = end.Close()
	}
}

// TestFastPathDockerSwitch checks that open connections survive an agent restart, a route change, and turning the fast
// path off and on. It connects to both addresses of a container: the Stellar address and the Docker-assigned address.
func TestFastPathDockerSwitch(t *testing.T) {
	p := newDockerPair(t, true, false)
	var open []connection
	restart := func(on bool) func() {
		return func() {
			p.a.cfg.FastPath = on
			p.a.nextProcess().ensure()
			if s := p.a.n.FastPath(); on && s.Endpoints != 2 {
				t.Errorf("before it knows the networks, the next process has %+v", s)
			}
			p.setUpA()
		}
	}
	for _, step := range []struct {
		change func()
		fast   bool
	}{
		{p.setUpA, true}, {restart(true), true}, {func() { p.a.n.SetPlainSubnets(nil) }, false}, {p.setUpA, true}, {restart(false), false}, {restart(true), true},
	} {
		step.change()
		for _, c := range open {
			c.exchange()
		}
		before := p.a.settledPackets()
		open = append(open, p.connect(p.far, p.client, "172.31.192.2", 0), p.connect(p.far, p.client, "172.31.192.130", 0), p.connect(p.client, p.far, "172.31.193.2", 0))
		for _, c := range open {
			c.exchange()
		}
		if s := p.a.n.FastPath(); step.fast != (s.Packets > before) {
			t.Errorf("with %d connections: want the fast path used = %t: %+v", len(open), step.fast, s)
		}
	}
	if err := p.a.n.Cleanup(t.Context()); err != nil {
		t.Fatal(err)
	}
	if left := p.a.host.Run(t, "tc", "qdisc"); strings.Contains(left, "clsact") {
		t.Errorf("Cleanup leaves:\n%s", left)
	}
}

// TestFastPathDockerLostFIN checks that retransmission still works after the fast path has seen a FIN from both ends.
// The client's firewall briefly drops the server's last data and FIN. The client must still receive both.
func TestFastPathDockerLostFIN(t *testing.T) {
	p := newDockerPair(t, true, true)
	c := p.connect(p.client, p.far, "172.31.193.2", 0)
	p.client.run("nft", "table ip lossy { chain input { type filter hook input priority 0; tcp flags & fin != 0 drop; tcp flags & psh != 0 drop; }; }")
	_, writeErr := c.server.Write([]byte("x"))
	if err := errors.Join(c.client.CloseWrite(), writeErr, c.server.CloseWrite()); err != nil {
		t.Fatal(err)
	}
	if _, err := c.server.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Fatalf("the client's FIN: %v", err)
	}
	p.client.run("nft", "flush table ip lossy")
	_ = c.client.SetReadDeadline(time.Now().Add(wait.Timeout))
	if got, err := io.ReadAll(c.client); err != nil || string(got) != "x" {
		t.Errorf("got %q: %v", got, err)
	}
}

// TestFastPathDockerSamePorts checks that a second connection from the same source port does not break the first.
// The server has two IP addresses, one from Stellar and one from Docker. Each connection uses a different address.
func TestFastPathDockerSamePorts(t *testing.T) {
	p := newDockerPair(t, true, false)
	direct := p.connect(p.far, p.near, "172.31.192.131", 4000)
	p.connect(p.far, p.near, "172.31.192.3", 4000).exchange()
	direct.exchange()

	byLease := p.connect(p.far, p.near, "172.31.192.3", 4001)
	_ = p.far.in(func() error { // This connection fails to open, which is a limitation documented in docs/internals/host.md.
		_, err := dialerFrom(4001, 300*time.Millisecond).Dial("tcp4", "172.31.192.131:7")
		return err
	})
	byLease.exchange()
}

// TestFastPathDockerErrors checks that an ICMP error fails a TCP dial at once, even if the SYN bypassed conntrack.
func TestFastPathDockerErrors(t *testing.T) {
	p := newDockerPair(t, true, true)
	p.far.run("nft", "table ip closed { chain input { type filter hook input priority 0; tcp dport 81 reject with icmp type host-unreachable; }; }")
	p.b.host.Run(t, "ip", "route", "add", "unreachable", "172.31.193.9")
	for _, to := range []string{"172.31.193.2:81", "172.31.193.9:80"} {
		// The 900 ms timeout limits each dial to its first SYN. The kernel retransmits after one second, and that
		// second SYN would bypass the fast path.
		wait.Until(t, "the error of "+to+" arrives", func() error {
			if _, err := callWithin(900*time.Millisecond, p.client.in, "tcp", "", to); !errors.Is(err, syscall.EHOSTUNREACH) {
				return fmt.Errorf("got %w", err)
			}
			return nil
		})
	}
}

// TestFastPathDockerAsymmetricRoutes checks that connections work if the replies arrive on an interface without the
// fast path's BPF program.
func TestFastPathDockerAsymmetricRoutes(t *testing.T) {
	t.Parallel()
	t.Run("on the client's node", func(t *testing.T) { p := newDockerPair(t, true, false); p.testAsymmetricRoutes(p.a) })
	t.Run("on the server's node", func(t *testing.T) { p := newDockerPair(t, false, true); p.testAsymmetricRoutes(p.b) })
}

// testAsymmetricRoutes tests connections whose requests and replies travel over different links.
// The argument is the node with the fast path enabled.
func (p *dockerPair) testAsymmetricRoutes(fast *bed) {
	t := p.t
	p.a.host.Run(t, "sh", "-ec", fmt.Sprintf(`ip link add eth1 up type veth peer name eth1 netns %s; ip address add 198.51.100.1/24 dev eth1
		sysctl -qw net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.eth1.rp_filter=0`, p.b.host.Name))
	p.b.host.Run(t, "sh", "-ec", `ip link set eth1 up; ip address add 198.51.100.2/24 dev eth1; ip route replace 172.31.192.0/24 via 198.51.100.1
		sysctl -qw net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.eth0.rp_filter=0`)
	p.a.cfg.Uplinks, p.b.cfg.Uplinks = []string{"eth0", "eth1"}, []string{"eth0", "eth1"}
	p.a.nextProcess().ensure()
	p.setUpA()
	p.b.nextProcess().ensure().setNetworks([]NetworkSpec{stagingOnB, meshOnB})
	p.connect(p.client, p.far, "172.31.193.2", 0).exchange()
	before := fast.settledPackets()
	p.connect(p.client, p.far, "172.31.193.2", 0).exchange()
	if after := fast.settledPackets(); before == 0 || after != before {
		t.Errorf("the fast path has carried %d packets of the first connection and %d of the second; want only the first's SYN", before, after-before)
	}
}

// TestFastPathDockerPorts checks that the fast path follows changes to Docker's bridge ports.
// Until the fast path catches up, its stale entries must not misdirect traffic.
func TestFastPathDockerPorts(t *testing.T) {
	p := newDockerPair(t, true, false)
	a := p.a
	a.host.Run(t, "tc", "qdisc", "add", "dev", p.near.ep.HostIfname, "root", "tbf", "rate", "1gbit", "burst", "1mb", "limit", "1mb")
	a.n.fast.sync()
	a.expectAnswer(false, p.far, "172.31.192.3:80", "172.31.192.3 172.31.193.2")
	if s := a.n.FastPath(); !strings.Contains(s.Excluded, p.near.ep.HostIfname+" has qdisc tbf") {
		t.Errorf("%+v", s)
	}
	a.host.Run(t, "tc", "qdisc", "del", "dev", p.near.ep.HostIfname, "root")
	a.n.fast.sync()
	a.expectAnswer(true, p.client, "172.31.192.131:80", "172.31.192.3 172.31.192.130")

	shaped := a.onBridge("172.31.192.6", "172.31.192.134")
	a.host.Run(t, "tc", "qdisc", "add", "dev", fmt.Sprint("veth", shaped.pid), "root", "tbf", "rate", "1gbit", "burst", "1mb", "limit", "1mb")
	if _, _, err := a.n.Attach(t.Context(), shaped.spec); err != nil || a.n.FastPath().Endpoints != 2 {
		t.Errorf("with a port that was shaped before its attach: %+v: %v", a.n.FastPath(), err)
	}

	// Replace a container. Docker 26 gives the new container the IP address and the MAC address of the removed
	// container.
	a.onLink(p.near.ep.HostIfname, func(c *nlx.Conn, index int) error { return c.LinkDel(nlx.ByIndex(index)) })
	successor := a.onBridge("172.31.192.5", "172.31.192.131")
	successor.run("ip", "link", "set", "eth0", "address", p.near.ep.MAC.String())
	serve(t, successor.in, "successor", ":80")
	a.expectAnswer(false, p.client, "172.31.192.131:80", "successor 172.31.192.130")

	if err := a.n.Detach(t.Context(), p.client.spec.Owner); err != nil || a.n.FastPath().Endpoints != 0 {
		t.Errorf("%+v: %v", a.n.FastPath(), err)
	}
	a.expectClosed(p.far, "172.31.192.2:80")
}
