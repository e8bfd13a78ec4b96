//go:build release

package integration

import (
	"encoding/json"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// moveForwardedPorts adds the ports of TestForwardedPortLasts on another listener, and types the fix that switches to them.
func (n *node) moveForwardedPorts(listener string) {
	n.t.Helper()
	n.cli("port", "add", "2222", "game:7000", "--node", listener)
	var added api.PortForward
	out := n.cli("port", "add", "2222/udp", "game:7001", "--node", listener, "-o", "json")
	if err := json.Unmarshal([]byte(out), &added); err != nil || added.Problem == nil || !strings.Contains(added.Problem.Message, "it waits") {
		n.t.Fatalf("the port does not wait: %v\n%s", err, out)
	}
	_, commands, _ := strings.Cut(strings.TrimSuffix(added.Problem.Mend, "`"), "`")
	for command := range strings.SplitSeq(commands, " && ") {
		n.cli(strings.Fields(command)[1:]...)
	}
}

// TestForwardedPortLasts follows a name through a change of the listener, replicas, moves, reboots without a leader, and a new home address.
// The port keeps its allow-list through the reboots.
func TestForwardedPortLasts(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	leader, server := in.newNode(nodeOptions{}).atPublic(2), in.newNode(nodeOptions{}).atPublic(1)
	site := in.newSite(10)
	home, client := in.newNode(nodeOptions{}).atSite(site, 12), in.newVisitor(77)
	leader.startAgent()
	leader.cli("cluster", "init")
	server.startAgent()
	server.cli("cluster", "join", "192.0.2.2", "--follow", "--token-file", writeConfig(t, leader.token("--role", "node")))
	home.startAgent()
	home.joinAt(leader, "192.0.2.2")
	replica := func(m *node, id string) {
		m.launchResponder(id, "service", "game", "ready", "tcp:7000")
	}
	remove := func(m *node, id string) {
		m.containers = nil
		if err := m.containerd.Remove("default", id); err != nil {
			t.Fatal(err)
		}
	}
	answers := func(id string) {
		t.Helper()
		client.gets("tcp", "192.0.2.1:2222", id+" 7000")
		client.gets("udp", "192.0.2.1:2222", id+" 7001")
	}
	replica(home, "one")
	leader.forward("2222", "game:7000", "--node", "b")
	leader.forward("2222/udp", "game:7001", "--node", "b")
	leader.refuses(7, "only one such node", "port", "add", "2222", "game:7001")
	answers("one")
	leader.moveForwardedPorts("a")
	client.gets("tcp", "192.0.2.2:2222", "one 7000")
	client.gets("udp", "192.0.2.2:2222", "one 7001")
	leader.moveForwardedPorts("b")
	answers("one")
	leader.refuses(2, "the forwarded port 2222/udp to game:7001 in network default; no other node forwards it", "node", "rm", "b")

	player, err := client.dial("udp", "192.0.2.1:2222") // it keeps its port through all that follows
	if err != nil {
		t.Fatal(err)
	}
	defer player.Close()
	plays := func(id string) {
		t.Helper()
		answers(id)
		server.eventually("the player reaches "+id, func() error { return answeredBy(player, id) })
	}
	leader.start("idle", "service", "game", "ready", "tcp:7000") // it never becomes ready
	replica(leader, "two")
	plays("one")
	home.powerOff()
	plays("two")
	home.powerOn()
	remove(leader, "two")
	plays("one")
	remove(leader, "idle")
	site.setPublic(11)
	plays("one")

	leader.forward("2222/udp", "game:7001", "--node", "b", "--allow-from", client.address)
	leader.powerOff()
	remove(home, "one")
	replica(home, "three")
	plays("three")
	for _, m := range []*node{server, home} {
		m.powerOff()
		m.powerOn()
		plays("three")
	}
	in.newVisitor(78).getsNothing("udp", "192.0.2.1:2222")
	remove(home, "three")
	server.awaitPort("b 2222/tcp", "", cause.PortForward)
	server.launchResponder("four", "service", "game")
	plays("four")
	if err := server.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	plays("four")
}
