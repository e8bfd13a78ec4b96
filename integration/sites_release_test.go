//go:build release

package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// TestSites: machines of several providers, behind a router that knows no container, join as
// on one link, and their containers reach each other by the tunnel.
func TestSites(t *testing.T) {
	t.Parallel()
	lan := testx.NewSites(t, 3)
	nodes := make([]*node, 3)
	for i := range nodes {
		nodes[i] = newSiteNode(t, lan, i, nodeOptions{mode: []string{"bridge", "routed", "bridge"}[i]})
	}
	nodes[0].startAgent("--init")
	nodes[0].awaitReady()
	first := nodes[0].start("first")
	for i, n := range nodes[1:] {
		n.startAgent()
		began := time.Now()
		n.join(nodes[0], nodes[0].token())
		id := fmt.Sprintf("c%d", i)
		n.start(id)
		n.firstReply(id, first.Address)
		t.Logf("%s: from `cluster join` to the first reply %s", n.name, time.Since(began).Round(time.Millisecond))
	}
	awaitTunnels(nodes)
	if out := nodes[1].cli("route", "ls", "-o", "wide"); strings.Count(out, "tunnel") < 2 || !strings.Contains(out, "not on one link") {
		t.Error(out)
	}
	e := nodes[2].await("c1", "attached")
	nodes[1].firstReply("c0", e.Address)
	nodes[0].reaches("first", "192.0.2.254")
	// A link on the way drops packets of more than 1400 bytes and tells nobody. It would take a
	// batch that is not segmented yet for one packet.
	nodes[2].host.Run(t, "ip", "link", "set", "eth0", "gso_max_segs", "1")
	lan.Outside.Run(t, "nft", "add table ip narrow; add chain ip narrow f { type filter hook forward priority 0; }; add rule ip narrow f oifname port3 ip length > 1400 drop; add rule ip narrow f iifname port3 ip length > 1400 drop")
	lost := nodes[0].pinging("first", e.Address)
	_ = nodes[2].stopAgent(9)
	nodes[2].startAgent()
	nodes[2].awaitReady()
	wantNoLoss(t, "a node's agent killed and started again", lost)
	nodes[2].eventually("the tunnel's packets fit", func() error {
		if out := nodes[2].host.Run(t, "ip", "route", "show", "172.16.0.0/22"); !strings.Contains(out, "mtu 1328") {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
	if out := nodes[2].cli("route", "ls", "-o", "wide"); !strings.Contains(out, "packets of more than 1328 bytes do not pass") {
		t.Errorf("what the tunnel carries is not told:\n%s", out)
	}
	if out, err := nodes[2].exec("c1", "sh", "-c", "mkdir -p /www && dd if=/dev/zero of=/www/big bs=1M count=10 && httpd -p 80 -h /www >/dev/null 2>&1 </dev/null"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if out, err := nodes[0].exec("first", "sh", "-c", "printf 'GET /big HTTP/1.0\r\n\r\n' | nc -w 20 "+e.Address+" 80 | wc -c"); err != nil || len(strings.TrimSpace(out)) < len("10485760") {
		t.Errorf("of 10 MB and a header arrived: %v\n%s", err, out)
	}
}
