//go:build release

package integration

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// TestUpgradeEncryptsPublicLink upgrades two nodes of 28fd888c on a switch with public addresses, whose UDP port is
// closed. The nodes keep their plain path, and `check` fails, until the port is open. No packet is lost.
func TestUpgradeEncryptsPublicLink(t *testing.T) {
	t.Parallel()
	need.Root(t)
	lan := testx.NewLAN(t, 2)
	old := nodeOptions{build: oldestRelease.build(t), awaitsElections: true, sharedSwitch: true}
	a, b := newSiteNode(t, lan, 0, old), newSiteNode(t, lan, 1, old)
	b.host.Run(t, "nft", "add table inet fw; add chain inet fw in { type filter hook input priority 0; }; add rule inet fw in udp dport 9640 drop")
	form([]*node{a, b})
	ea, eb := a.start("ca"), b.start("cb")
	b.servePages("cb")
	a.takes("direct", b)
	a.firstReply("ca", eb.Address)
	lostThere, lostBack := a.pinging("ca", eb.Address), b.pinging("cb", ea.Address)
	upgrade := func(n *node) {
		if err := n.stopAgent(syscall.SIGTERM); err != nil {
			t.Errorf("%s: %v", n.name, err)
		}
		n.build = ""
		n.startAgent()
		n.awaitReady()
	}

	upgrade(a)
	a.checkFailsWith("unencrypted", "upgrade Stellar on b")
	upgrade(b)
	for _, n := range []*node{a, b} {
		n.checkFailsWith("unencrypted", "open 9640/udp")
	}
	a.takes("direct", b)

	b.host.Run(t, "nft", "delete table inet fw")
	a.eventuallyAfter(maxAdoptInterval, "the leader stores the default", func() error {
		if path := a.paths()[b.name]; path != "tunnel ok" {
			return errorText("the path is " + path)
		}
		return nil
	})
	b.takes("tunnel", a)
	a.finds()
	wantNoLoss(t, "from a to b", lostThere)
	wantNoLoss(t, "from b to a", lostBack)
	a.asker("ca").becomes(b.dnsName(), "172.16.4.1")
	onSwitch := newWiretap(t, lan.Outside, "port2")
	onSwitch.wantNever(a.host, "192.0.2.2", a.readPages("ca", "cb", b)...)
	a.wantListed(`"allowFrom": "private"`, "network", "inspect", "default", "-o", "json")
}

// maxAdoptInterval is the longest time between two attempts of the leader to store encrypt=auto.
const maxAdoptInterval = 30 * time.Second

// checkFailsWith waits until `stellar check` fails, and prints all the texts.
func (n *node) checkFailsWith(texts ...string) {
	n.t.Helper()
	n.eventually(n.name+": check fails with "+strings.Join(texts, ", "), func() error {
		out, err := n.run("check")
		for _, text := range texts {
			if err == nil || !strings.Contains(out, text) {
				return errorText(out)
			}
		}
		return nil
	})
}
