//go:build release

package integration

import (
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestExitFromPublicSubnet gives an exit to a node whose uplink is in a provider's public subnet. The other addresses of
// that subnet belong to the internet, so a container must reach them from the exit's address.
func TestExitFromPublicSubnet(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server, node := in.newNode(nodeOptions{}).atPublic(1), in.newNode(nodeOptions{images: []testx.Image{testx.MustProbe(t)}}).atPublic(70)
	node.host.Run(t, "sh", "-ec", "ip address add 192.0.2.70/28 dev eth0; ip address del 192.0.2.70/32 dev eth0; sysctl -qw net.ipv4.conf.all.rp_filter=1")
	neighbour := testx.NewNetNS(t)
	in.connect(neighbour, "eth0", 77)
	server.background(neighbour, probe, "respond", "neighbour", "7000")

	server.startAgent()
	server.cli("cluster", "init", "--network", "10.64.0.0/12")
	node.startAgent()
	node.joinAt(server, exitAddress)
	node.respond("sender")
	server.eventually("the exit is set", func() error {
		_, err := server.run("network", "set", "default", "--exit", server.name)
		return err
	})

	inNetNSOf(t, node.pidOf("sender"), func(ns *testx.NetNS) {
		visitor{t, ns, exitAddress}.getsByBoth(recipientAddress+":7000", "neighbour")
	})
	node.awaitNoFindings()
}
