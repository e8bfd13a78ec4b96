package integration

import (
	"strings"
	"syscall"
	"testing"
	"time"
)

// restart ends the agent and starts it again, as an upgrade does.
func (n *node) restart() {
	n.t.Helper()
	if err := n.stopAgent(syscall.SIGTERM); err != nil {
		n.t.Error(err)
	}
	n.startAgent()
}

// vpn gives the host a VPN that takes the default route, as WireGuard and OpenVPN do.
func (n *node) vpn() (closed func()) {
	ip := func(args ...string) { n.host.Run(n.t, "ip", args...) }
	ip("link", "add", "tun0", "type", "veth", "peer", "name", "vpn0")
	ip("address", "add", "10.8.0.2/24", "dev", "tun0")
	ip("link", "set", "tun0", "up")
	ip("link", "set", "vpn0", "up")
	ip("route", "add", "0.0.0.0/1", "via", "10.8.0.1")
	ip("route", "add", "128.0.0.0/1", "via", "10.8.0.1")
	return func() { ip("link", "delete", "tun0") }
}

// TestClusterUplinkChanges: whatever becomes of a host's way to the others, its node finds
// back by itself, and containers reach each other as soon as that can be.
func TestClusterUplinkChanges(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	awaitVoters(t, nodes)
	a, b, c := nodes[0], nodes[1], nodes[2]
	eps := map[*node]endpoint{}
	for _, n := range nodes {
		n.routed(nodes...)
		eps[n] = n.start(unique("run-" + n.name))
	}
	meet := func(one, other *node) {
		t.Helper()
		one.eventually(one.name+" and "+other.name+" reach each other", func() error {
			if out, err := one.exec(eps[one].Container, "ping", "-c", "1", "-W", "1", eps[other].Address); err != nil {
				return errorText(out)
			}
			return nil
		})
	}

	closed := b.vpn()
	b.restart()
	b.awaitReady()
	wantMoved(t, nodes, b, b.lanAddress())
	meet(a, b)
	closed()
	meet(b, c)

	// A second card on the same link answers for the first one's address, and gets its packets.
	b.host.Run(t, "ip", "link", "add", "link", "eth0", "name", "eth1", "type", "macvlan", "mode", "bridge")
	b.host.Run(t, "ip", "address", "add", "192.0.2.52/24", "dev", "eth1")
	b.host.Run(t, "ip", "link", "set", "eth1", "up")
	mac := strings.Fields(b.host.Run(t, "ip", "-br", "link", "show", "eth1"))[2]
	a.host.Run(t, "ip", "neighbour", "replace", strings.TrimSuffix(b.address(), ":9640"), "lladdr", mac, "dev", "eth0", "nud", "permanent")
	meet(a, b)
	// The agent restarts once to listen on the new card, which ends a check that is in progress.
	var out string
	b.eventually("check passes with the second card", func() (err error) {
		out, err = b.run("check")
		return err
	})
	if strings.Contains(out, "eth1") {
		t.Errorf("check finds fault with the second card:\n%s", out)
	}
	a.host.Run(t, "ip", "neighbour", "del", strings.TrimSuffix(b.address(), ":9640"), "dev", "eth0")
	b.host.Run(t, "ip", "link", "del", "eth1")
	meet(a, b)

	// There and back: what the others have is not what this node remembers.
	b.getsAddress("192.0.2.102")
	wantMoved(t, nodes, b, "192.0.2.102")
	b.getsAddress(b.lanAddress())
	wantMoved(t, nodes, b, b.lanAddress())
	meet(a, b)

	// The uplink becomes the port of a bridge, which has its address from then on.
	for _, args := range [][]string{
		{"link", "add", "br0", "type", "bridge"}, {"link", "set", "br0", "up"}, {"address", "flush", "dev", "eth0"}, {"link", "set", "eth0", "master", "br0"},
		{"address", "add", b.lanAddress() + "/24", "dev", "br0"}, {"route", "replace", "default", "via", "192.0.2.254"},
	} {
		b.host.Run(t, "ip", args...)
	}
	meet(a, b)
	meet(b, c)

	// The machine starts, and its network comes after the agent.
	if err := c.stopAgent(syscall.SIGTERM); err != nil {
		t.Error(err)
	}
	c.host.Run(t, "ip", "address", "flush", "dev", "eth0")
	c.startAgent()
	time.Sleep(2 * addressLook)
	c.host.Run(t, "ip", "address", "add", c.lanAddress()+"/24", "dev", "eth0")
	c.host.Run(t, "ip", "route", "replace", "default", "via", "192.0.2.254")
	c.awaitReady()
	meet(c, a)
	awaitVoters(t, nodes)
	sameState(t, nodes)
}

// addressLook is how often an agent looks at its host's address.
const addressLook = time.Second
