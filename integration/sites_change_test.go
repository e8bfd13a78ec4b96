//go:build release

package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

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
