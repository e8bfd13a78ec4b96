//go:build release

package integration

import (
	"testing"
	"time"
)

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
