//go:build release

package integration

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestSmallPacketsAfterLostRequest checks that the loss of a sample's first datagram does not end the benchmark.
func TestSmallPacketsAfterLostRequest(t *testing.T) {
	t.Parallel()
	ns := testx.NewNetNS(t)
	ns.Run(t, "nft", fmt.Sprintf(`add table ip loss
		add chain ip loss input { type filter hook input priority 0; }
		add rule ip loss input udp dport %d numgen inc mod 1000000000 0 counter drop`, flowPort))

	flow{ns, ns, netip.MustParseAddr("127.0.0.1")}.measure(t, smallPackets) // It fails the test if no sample arrives.

	if rules := ns.Run(t, "nft", "list", "table", "ip", "loss"); !strings.Contains(rules, "counter packets 1 ") {
		t.Fatalf("the rule has not dropped exactly one datagram:\n%s", rules)
	}
}
