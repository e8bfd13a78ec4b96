//go:build release

package integration

import (
	"fmt"
	"strings"
	"testing"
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
