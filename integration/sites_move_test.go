//go:build release

package integration

import (
	"syscall"
	"testing"
)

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
