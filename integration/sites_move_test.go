//go:build release

package integration

import (
	"fmt"
	"syscall"
	"testing"
	"time"
)

// TestSitesMachineMoves: both homes have the same prefix, and b has named the LAN of the first.
func TestSitesMachineMoves(t *testing.T) {
	t.Parallel()
	h := startHomes(t, "")
	move := func(to *natSite, host int, with, apart *machine) {
		t.Helper()
		began := time.Now()
		h.b.atSite(to, host)
		h.server.lists(fmt.Sprintf("192.168.1.%d:", host))
		h.awaitPackets(h.machines()...)
		t.Logf("all containers reach each other after %s", time.Since(began).Round(time.Millisecond))
		h.b.awaitReady()
		h.b.takes("direct", with.node)
		with.takes("direct", h.b.node)
		h.b.takes("relay", apart.node)
		apart.takes("relay", h.b.node)
		h.awaitPackets(h.machines()...)
	}
	move(h.first, 44, h.c, h.d)  // a new lease
	move(h.second, 44, h.d, h.c) // the same address at another site
	move(h.first, 45, h.c, h.d)
}

// TestSitesEncryptOneHome: with encrypt=always, two machines on one switch do not need the server.
func TestSitesEncryptOneHome(t *testing.T) {
	t.Parallel()
	in := newInternet(t)
	home := in.newSite(10)
	server := in.newMachine(nodeOptions{}).atPublic(1)
	b, c := in.newMachine(nodeOptions{}).atSite(home, 12), in.newMachine(nodeOptions{mode: "routed"}).atSite(home, 13)
	server.startAgent("--init")
	server.awaitReady()
	for _, m := range []*machine{b, c} {
		m.startAgent()
		m.joinAt(server, "192.0.2.1")
	}
	b.serve("web")
	target := c.serve("web").Address
	b.takes("direct", c.node)
	server.cli("cluster", "set", "encrypt=always")
	b.takes("tunnel", c.node)
	c.takes("tunnel", b.node)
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
