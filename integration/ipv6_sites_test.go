//go:build release

package integration

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// enableIPv6 switches IPv6 on with clusterPrefix.
func (n *node) enableIPv6() {
	n.t.Helper()
	n.cli("cluster", "set", "ipv6-prefix="+clusterPrefix.String())
	n.cli("cluster", "set", "ipv6=on", "--yes")
}

// rejectsIPv6 waits until a container's connection to the IPv6 address of addr fails at once, and
// the node's status has the reason.
func (n *node) rejectsIPv6(id, addr, reason string) {
	n.t.Helper()
	n.awaitStatus("ipv6 WARN", reason)
	n.failsAtOnce(id, mappedAddr(addr))
	if out := n.cli("route", "ls", "-o", "wide"); !strings.Contains(out, reason) {
		n.t.Errorf("route ls lacks %q:\n%s", reason, out)
	}
	n.cli("route", "ls", "--drift")
}

// awaitIPv6MTU waits until the IPv6 route to the address of addr has an MTU.
func (n *node) awaitIPv6MTU(addr string, mtu int) {
	n.t.Helper()
	n.eventually(fmt.Sprint("the IPv6 route has MTU ", mtu), func() error {
		if out, _ := n.host.Output("ip", "route", "get", mappedAddr(addr)); !strings.Contains(out, fmt.Sprint("mtu ", mtu)) {
			return errors.New(out)
		}
		return nil
	})
}

// TestIPv6Relay: two homes reach each other by a relay that has no container, also after a reboot
// without a leader. Switching loses no IPv4 packet of the tunnels.
func TestIPv6Relay(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server := in.newNode(nodeOptions{}).atPublic(1)
	b, c := in.newNode(nodeOptions{mode: "routed"}).atSite(in.newSite(10), 12), in.newNode(nodeOptions{mode: "bridge"}).atSite(in.newSite(20), 13)
	server.startAgent("--init")
	server.awaitReady()
	for _, m := range []*node{b, c} {
		m.startAgent()
		m.joinAt(server, "192.0.2.1")
	}
	eb, ec := b.serve("web"), c.serve("web")
	b.takes("relay", c)
	b.awaitPacket("web", ec.Address)
	_ = c.stopAgent(syscall.SIGTERM) // saves its replica, which has the tunnels and no IPv6
	c.returns()
	c.awaitStatus("leader OK")
	lost := b.pinging("web", ec.Address)
	server.enableIPv6()
	b.reachesIPv6("web", ec.Address)
	server.cli("cluster", "set", "ipv6=off")
	b.awaitNoIPv6("web")
	server.awaitNoIPv6()
	server.cli("cluster", "set", "ipv6=on")
	c.reachesIPv6("web", eb.Address)
	wantNoLoss(t, "IPv4 by the relay", lost)

	_ = server.stopAgent(syscall.SIGKILL) // the error is the signal
	c.powerOff()
	c.powerOn()
	c.awaitIPv6("web", mappedAddr(ec.Address))
	c.reachesIPv6("web", eb.Address)

	_ = b.stopAgent(syscall.SIGKILL) // as above
	b.host.Run(t, binary, "agent", "cleanup", "-y", "--data-dir", filepath.Join(b.dir, "data"), "--run-dir", filepath.Join(b.dir, "run"))
	if out := b.host.Run(t, "sh", "-ec", "ip -6 address; ip -6 route show table all; nft list ruleset"); strings.Contains(out, "fd00:a:") {
		t.Errorf("after cleanup:\n%s", out)
	}
}

// TestIPv6WithoutPath: on one LAN, where IPv4 goes on in plain text, IPv6 follows the tunnel's MTU,
// and fails at once without a handshake, below MTU 1280, and to a host that has IPv6 disabled.
func TestIPv6WithoutPath(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 2)
	a, b := newSiteNode(t, lan, 0, nodeOptions{}), newSiteNode(t, lan, 1, nodeOptions{})
	// narrow has the switch drop UDP packets of more than size bytes.
	narrow := func(size int) {
		lan.Outside.Run(t, "nft", fmt.Sprintf(`add table bridge line; delete table bridge line; table bridge line {
			chain f { type filter hook forward priority 0; ip protocol udp udp dport 9640 ip length > %d drop; }; }`, size))
	}
	for _, n := range []*node{a, b} {
		n.host.Run(t, "ip", "link", "set", "eth0", "gso_max_segs", "1")
	}
	narrow(0)
	a.startAgent()
	if out := a.cli("cluster", "init", "--yes", "--ipv6", "--ipv6-prefix", clusterPrefix.String()); !strings.Contains(out, clusterPrefix.String()) {
		t.Errorf("init:\n%s", out)
	}
	a.awaitReady()
	b.startAgent()
	b.join(a, a.token())
	ea, eb := a.start("ca"), b.start("cb")
	a.takes("direct", b)
	a.firstReply("ca", eb.Address)
	lost := a.pinging("ca", eb.Address)
	a.rejectsIPv6("ca", eb.Address, "no WireGuard handshake with node b")

	narrow(1300)
	a.rejectsIPv6("ca", eb.Address, "path MTU is 1232")
	b.rejectsIPv6("cb", ea.Address, "path MTU is 1232")

	narrow(1400)
	for _, n := range []*node{a, b} { // a new agent probes at once
		_ = n.stopAgent(syscall.SIGTERM) // its exit status is not the subject
		n.returns()
	}
	a.awaitIPv6MTU(eb.Address, 1328)
	b.awaitIPv6MTU(ea.Address, 1328)
	a.reachesIPv6("ca", eb.Address)

	_ = b.stopAgent(syscall.SIGTERM) // as above
	b.host.Run(t, "sysctl", "-qw", "net.ipv6.conf.all.disable_ipv6=1")
	b.returns()
	b.awaitStatus("ipv6 WARN", "IPv4 only")
	a.rejectsIPv6("ca", eb.Address, "has IPv6 disabled")
	wantNoLoss(t, "IPv4", lost)
}

// TestIPv6BehindRouters: IPv6 takes the tunnel where IPv4 takes a router, which knows no IPv6.
func TestIPv6BehindRouters(t *testing.T) {
	t.Parallel()
	s := testx.NewSwitches(t, 2)
	var nodes []*node
	for i := range s.Hosts {
		nodes = append(nodes, newSiteNode(t, s.LAN, i, nodeOptions{flags: []string{"--listen", s.At(i) + ":9640"}}))
	}
	a, b := nodes[0], nodes[1]
	a.startAgent("--init")
	a.awaitReady()
	b.startAgent()
	b.join(a, a.token())
	for i, n := range nodes {
		a.cli("node", "set", n.name, "router="+s.RouterOf(i))
	}
	a.enableIPv6()
	a.start("ca")
	eb := b.start("cb")
	a.takes("router", b)
	b.takes("router", a)
	a.reachesIPv6("ca", eb.Address)
}
