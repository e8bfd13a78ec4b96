package integration

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
)

// lists waits until `node ls` shows a node with the address.
func (n *node) lists(address string) {
	n.t.Helper()
	n.eventually(n.name+" lists "+address, func() error {
		out, err := n.run("node", "ls", "-o", "wide")
		if err == nil && !strings.Contains(out, address) {
			err = errors.New(out)
		}
		return err
	})
}

// asks waits until a control call from n lists an endpoint of other.
func (n *node) asks(other *node) {
	n.t.Helper()
	n.eventually(n.name+" asks "+other.name, func() error {
		out, err := n.run("endpoint", "ls", "--all-nodes", "-o", "json")
		var list struct{ Items []struct{ Node string } }
		if json.Unmarshal([]byte(out), &list) != nil || !slices.Contains(list.Items, struct{ Node string }{other.name}) {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
}

// TestFirstNodeBehindNAT: the first node's public address is on no interface, and its NAT has no
// hairpin. Machines join from outside and from its private network. There, a member outlives a clone at its own address.
func TestFirstNodeBehindNAT(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	cloud := in.newSite(1)
	cloud.forwardTo(11)
	server := in.newNode(nodeOptions{}).atSite(cloud, 11)
	home := in.newNode(nodeOptions{}).atSite(in.newSite(10), 12)
	neighbour := in.newNode(nodeOptions{}).atSite(cloud, 13)
	server.startAgent("--init")
	server.awaitReady()
	target := server.serve("web").Address

	home.startAgent()
	home.refuses(2, "no token", "cluster", "join", "192.0.2.1")
	home.joinAt(server, "192.0.2.1")
	home.joinAt(server, "192.0.2.1") // a join can be repeated
	home.serve("web")
	home.awaitPacket("web", target)
	server.lists("192.0.2.1:9640")
	if out := server.cli("client", "add", "laptop"); !strings.Contains(out, "Endpoint = 192.0.2.1:9640") {
		t.Errorf("the client's configuration:\n%s", out)
	}

	neighbour.startAgent()
	neighbour.joinAt(server, "192.168.1.11")
	neighbour.takes("direct", server)
	inside := neighbour.serve("web").Address
	home.asks(neighbour)

	// Only its own LAN can dial the neighbour, so the home reaches it through the first node.
	home.takes("relay", neighbour)
	home.awaitPacket("web", inside)
	neighbour.awaitPacket("web", home.await("web", "attached").Address)
	neighbour.takes("direct", server)
	neighbour.awaitPacket("web", target)

	neighbour.outlivesClone(cloud, 13, server, "192.168.1.11")
}
