//go:build release

package integration

import (
	"strings"
	"testing"
)

// TestHomeNewAddress: a machine with a new address stays behind its NAT, and two homes reach each
// other's containers and agents, also after a new public address.
func TestHomeNewAddress(t *testing.T) {
	t.Parallel()
	in := newInternet(t)
	first := in.newSite(10)
	server := in.newMachine(nodeOptions{}).atPublic(1)
	b, c := in.newMachine(nodeOptions{}).atSite(first, 12), in.newMachine(nodeOptions{}).atSite(in.newSite(20), 12)
	server.startAgent("--init")
	server.awaitReady()
	var target string
	for _, m := range []*machine{b, c} {
		m.startAgent()
		m.joinAt(server, "192.0.2.1")
		target = m.serve("web").Address
	}
	c.asks(b) // at its own address, in another home

	b.atSite(first, 44)
	c.lists("192.168.1.44")
	b.awaitReady()
	b.awaitPacket("web", target)
	b.takes("relay", c.node)
	c.takes("relay", b.node)
	c.asks(b)

	first.setPublic(11)
	server.asks(b)
	b.asks(c)
	b.awaitPacket("web", target)
}

// TestServerNewAddress: the only server boots at another address. What `cluster join` has added
// outlasts a reboot.
func TestServerNewAddress(t *testing.T) {
	t.Parallel()
	in := newInternet(t)
	server, home := in.newMachine(nodeOptions{}).atPublic(1), in.newMachine(nodeOptions{}).atSite(in.newSite(10), 12)
	server.startAgent("--init")
	server.awaitReady()
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	home.serve("web")
	home.awaitPacket("web", server.serve("web").Address)

	server.powerOff()
	server.atPublic(5).powerOn()
	server.awaitReady()
	home.cli("cluster", "join", "192.0.2.5")
	home.powerOff()
	home.powerOn()
	home.awaitReady()
	home.awaitPacket("web", server.await("web", "attached").Address)
	home.lists("192.0.2.5:9640")
	server.asks(home)
}

// TestLostDialBack: a public machine joins as a server although the first probes of its port are
// lost. When it moves behind a NAT, Raft and its containers still reach it.
func TestLostDialBack(t *testing.T) {
	t.Parallel()
	in := newInternet(t)
	server, second := in.newMachine(nodeOptions{}).atPublic(1), in.newMachine(nodeOptions{}).atPublic(2)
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

// TestCloudNewAddress: a server behind a 1:1 NAT boots with the same private address and another
// public one, which it learns from the member that is told.
func TestCloudNewAddress(t *testing.T) {
	t.Parallel()
	in := newInternet(t)
	cloud := in.newSite(1)
	cloud.forwardTo(11)
	server, home := in.newMachine(nodeOptions{}).atSite(cloud, 11), in.newMachine(nodeOptions{}).atSite(in.newSite(10), 12)
	server.startAgent("--init")
	server.awaitReady()
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	server.lists("192.0.2.1:9640")
	home.serve("web")

	server.powerOff()
	cloud.setPublic(5)
	server.powerOn()
	server.awaitReady()
	home.refuses(3, "192.0.2.6", "cluster", "join", "192.0.2.6")
	home.cli("cluster", "join", "192.0.2.5")
	home.awaitPacket("web", server.serve("web").Address)
	server.lists("192.0.2.5:9640")
}
