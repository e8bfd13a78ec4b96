package integration

import (
	"testing"
)

// TestJoinWithFirewallAtHome: a machine behind a NAT needs no open port.
func TestJoinWithFirewallAtHome(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server, home := in.newNode(nodeOptions{}).atPublic(1), in.newNode(nodeOptions{}).atSite(in.newSite(10), 12)
	home.host.Run(t, "nft", "table inet own { chain input { type filter hook input priority 0; ct state established accept; th dport 9640 drop; }; }")
	server.startAgent("--init")
	server.awaitReady()
	home.startAgent()
	home.joinAt(server, "192.0.2.1:9640")
	home.serve("app")
	home.awaitPacket("app", server.serve("proxy").Address)
}
