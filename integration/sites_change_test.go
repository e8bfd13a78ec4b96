//go:build release

package integration

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// TestProviderDropsContainers: three nodes on one switch, which drops packets of containers
// from and to the third, as many providers do for all: that one takes the tunnel, the
// others reach each other directly. When the switch passes them, so does the third, and
// nothing is lost by the change.
func TestProviderDropsContainers(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 3)
	lan.Outside.Run(t, "nft", strings.Join([]string{
		"add table bridge provider", "add chain bridge provider f { type filter hook forward priority 0; }",
		"add rule bridge provider f ip saddr != 192.0.2.0/24 iifname port3 drop",
		"add rule bridge provider f ip saddr != 192.0.2.0/24 oifname port3 drop",
	}, "; "))
	nodes := make([]*node, 3)
	for i := range nodes {
		nodes[i] = newSiteNode(t, lan, i, nodeOptions{})
	}
	a, b, c := nodes[0], nodes[1], nodes[2]
	a.startAgent("--init")
	a.awaitReady()
	for _, n := range nodes[1:] {
		n.startAgent()
		n.join(a, a.token())
	}
	ea, ec := a.start("ca"), c.start("cc")
	b.start("cb")
	c.firstReply("cc", ea.Address)
	a.takes("tunnel", c)
	if out := c.cli("route", "ls", "-o", "wide"); !strings.Contains(out, "the switch drops packets of containers") {
		t.Errorf("the reason for the tunnel is not told:\n%s", out)
	}
	a.takes("direct", b)
	b.takes("direct", a)
	b.takes("tunnel", c)
	b.firstReply("cb", ec.Address)
	b.reaches("cb", ea.Address)

	lost := a.pinging("ca", ec.Address)
	lan.Outside.Run(t, "nft", "flush table bridge provider")
	c.takes("direct", a, b)
	a.takes("direct", c)
	wantNoLoss(t, "from the tunnel to the link", lost)
}

// TestSwitchBeginsToDrop: a hypervisor's address filter is switched on under a working direct path.
func TestSwitchBeginsToDrop(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	site := in.newSite(10)
	a, b := in.newNode(nodeOptions{}).atSite(site, 11), in.newNode(nodeOptions{}).atSite(site, 12)
	a.startAgent("--init")
	a.awaitReady()
	b.startAgent()
	b.joinAt(a, site.prefix+".11")
	a.serve("web")
	db := b.serve("db")
	a.sees(b, "ready direct alive")
	b.sees(a, "ready direct alive")
	site.router.Run(t, "nft", fmt.Sprintf(`table netdev filter { chain in { type filter hook ingress device %s priority 0; ip saddr != %s.12 drop; }; }`, b.port, site.prefix))
	a.sees(b, "ready tunnel alive")
	a.awaitPacket("web", db.Address)
}

// TestAdvertisedAddressReturns: the server's VPN is down for so long that the agent listens at another address.
func TestAdvertisedAddressReturns(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	a, b := in.newNode(nodeOptions{}).atSite(in.newSite(10), 2), in.newNode(nodeOptions{}).atSite(in.newSite(20), 3)
	connect := func() {
		a.host.Run(t, "ip", "link", "add", "vpn0", "type", "veth", "peer", "name", "vpn0", "netns", b.host.Name)
		for i, m := range []*node{a, b} {
			m.host.Run(t, "sh", "-ec", fmt.Sprintf("ip address add 100.64.0.%d/24 dev vpn0; ip link set vpn0 up", i+1))
		}
	}
	listensAt := func(suffix string) {
		t.Helper()
		a.eventually("the agent listens at "+suffix, func() error {
			if out := a.host.Run(t, "ss", "-Hltn"); !strings.Contains(out, suffix) {
				return errorText(out)
			}
			return nil
		})
	}
	connect()
	a.startAgent("--init", "--advertise", "100.64.0.1")
	a.awaitReady()
	b.startAgent()
	b.joinAt(a, "100.64.0.1")
	a.serve("web")

	a.host.Run(t, "ip", "link", "del", "vpn0")
	listensAt(".2:9640")
	connect()
	listensAt("100.64.0.1:9640")
	a.awaitReady()
	db := b.serve("db")
	a.leased(db)
	a.awaitPacket("web", db.Address)
}

// TestLostDialBack: a public machine joins as a server although the first probes of its port are
// lost. When it moves behind a NAT, Raft and its containers still reach it.
func TestLostDialBack(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server, second := in.newNode(nodeOptions{}).atPublic(1), in.newNode(nodeOptions{}).atPublic(2)
	server.startAgent("--init")
	server.awaitReady()
	in.lan.Outside.Run(t, "nft", `table ip loss { chain f { type filter hook forward priority 0;
		ip daddr 192.0.2.2 tcp dport 9640 quota until 590 bytes drop; }; }`) // nine SYNs
	second.startAgent()
	second.joinAt(server, "192.0.2.1")
	if out := server.cli("raft", "peers"); !strings.Contains(out, "192.0.2.2:9640") {
		t.Fatalf("the public machine is not in Raft:\n%s", out)
	}
	server.serve("web")
	target := second.serve("web").Address
	server.awaitPacket("web", target)

	second.atSite(in.newSite(10), 12)
	server.lists("192.168.1.12")
	server.asks(second)
	server.cli("node", "drain", second.name)
	second.lists("draining")
	server.awaitPacket("web", target)
}

// TestSitesServerReboots: the machine at home only serves. Its session is young, so WireGuard
// itself would not renew it before the test's timeout.
func TestSitesServerReboots(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server, home := in.newNode(nodeOptions{}).atPublic(1), in.newNode(nodeOptions{}).atSite(in.newSite(10), 12)
	server.startAgent("--init")
	server.awaitSlowly()
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	server.serve("web")
	target := home.serve("web").Address
	server.firstReply("web", target)
	time.Sleep(15 * time.Second) // until WireGuard has acknowledged the last packet

	server.powerOff()
	server.powerOn()
	began := time.Now()
	server.firstReply("web", target)
	t.Logf("the first reply came %s after the boot", time.Since(began).Round(time.Millisecond))
}

// TestSitesEncryptOneHome: with encrypt=always, two machines on one switch do not need the server.
func TestSitesEncryptOneHome(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	home := in.newSite(10)
	server := in.newNode(nodeOptions{}).atPublic(1)
	b, c := in.newNode(nodeOptions{}).atSite(home, 12), in.newNode(nodeOptions{mode: "routed"}).atSite(home, 13)
	server.startAgent("--init")
	server.awaitReady()
	for _, m := range []*node{b, c} {
		m.startAgent()
		m.joinAt(server, "192.0.2.1")
	}
	b.serve("web")
	target := c.serve("web").Address
	b.takes("direct", c)
	server.cli("cluster", "set", "encrypt=always")
	b.takes("tunnel", c)
	c.takes("tunnel", b)
	if relay := server.relay(); relay == server.name {
		t.Error("the cluster has chosen a relay")
	}
	server.powerOff()
	b.awaitPacket("web", target)

	_ = c.stopAgent(syscall.SIGKILL) // the error is the signal
	c.forgetPeers()
	c.startAgent()
	b.awaitPacket("web", target)
}
