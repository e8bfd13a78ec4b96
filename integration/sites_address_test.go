//go:build release

package integration

import (
	"strings"
	"testing"
)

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
