//go:build release

package integration

import (
	"strconv"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// TestFaultTunnel: nothing is lost between two nodes while their packets change from the link to the
// tunnel and back, whatever rp_filter says, while agents are killed, and while a third node comes
// and goes.
func TestFaultTunnel(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 3)
	nodes := make([]*node, 3)
	for i := range nodes {
		nodes[i] = newSiteNode(t, lan, i, nodeOptions{mode: []string{"bridge", "routed", "bridge"}[i]})
	}
	a, b, c := nodes[0], nodes[1], nodes[2]
	a.startAgent("--init")
	a.awaitReady()
	b.startAgent()
	b.join(a, a.token())
	ea, eb := a.start("ca"), b.start("cb")
	a.takes("direct", b)
	b.takes("direct", a)
	under := func(what string, do func()) {
		t.Helper()
		// Container to container, both ways, and from the host.
		inside := func(n *node, id, to string) func() (int, int) {
			return pinging(t, n.host, "nsenter", "-t", strconv.Itoa(n.pidOf(id)), "-n", "ping", "-i", "0.002", to)
		}
		stops := []func() (int, int){inside(a, "ca", eb.Address), inside(b, "cb", ea.Address), pinging(t, a.host, "ping", "-i", "0.002", eb.Address)}
		do()
		time.Sleep(500 * time.Millisecond)
		for i, stop := range stops {
			if sent, lost := stop(); lost > 0 {
				t.Errorf("%s: %d of %d packets lost (%s)", what, lost, sent, []string{"a → b", "b → a", "host a → b"}[i])
			}
		}
	}
	path := func(set, path string) {
		a.cli("cluster", "set", "encrypt="+set)
		a.takes(path, b)
		b.takes(path, a)
	}
	for _, filter := range []string{"0", "2"} {
		for _, n := range []*node{a, b} {
			n.host.Run(t, "sysctl", "-qw", "net.ipv4.conf.all.rp_filter="+filter, "net.ipv4.conf.eth0.rp_filter="+filter)
		}
		under("to the tunnel, rp_filter "+filter, func() { path("always", "tunnel") })
		under("to the link, rp_filter "+filter, func() { path("remote", "direct") })
	}
	path("always", "tunnel")
	under("agents killed", func() {
		for _, n := range nodes[:2] {
			_ = n.stopAgent(syscall.SIGKILL)
			n.returns()
		}
	})
	under("a third node comes and goes", func() {
		c.startAgent()
		c.join(a, a.token())
		c.start("cc")
		c.firstReply("cc", ea.Address)
		if err := c.containerd.Remove("default", "cc"); err != nil {
			t.Fatal(err)
		}
		c.eventually("its address is free, and it leaves", func() error {
			_, err := c.run("cluster", "leave", "-y")
			return err
		})
	})
}
