//go:build release

package integration

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/need"
)

// idlePorts is the number of forwarded ports with which BenchmarkTargetIdleTraffic measures.
const idlePorts = 50

// forwardMany forwards ports from 8000 on to a container of machine.respond, by TCP and UDP in turns.
func (n *node) forwardMany(count int, target string) {
	n.t.Helper()
	for i := range count {
		if i%2 == 0 {
			n.forward(fmt.Sprint(8000+i), target+":7000")
		} else {
			n.forward(fmt.Sprint(8000+i, "/udp"), target+":7001")
		}
	}
}

// portRequests returns the line of the node's metrics that counts its requests for other nodes' ports, or "".
func (n *node) portRequests() string {
	n.t.Helper()
	_, metrics := n.get("/metrics")
	for line := range strings.Lines(metrics) {
		if strings.HasPrefix(line, `stellar_peer_request_duration_seconds_count{procedure="stellar.v1.Ports/List"}`) {
			return strings.TrimSpace(line)
		}
	}
	return ""
}

// staysSilent waits, and returns an error if the node has asked another node for its ports meanwhile.
func (n *node) staysSilent(d time.Duration) error {
	before := n.portRequests()
	time.Sleep(d)
	if after := n.portRequests(); after != before {
		return fmt.Errorf("within %s, the requests of node %s have grown from %q to %q", d, n.name, before, after)
	}
	return nil
}

// TestIdlePortsSendNothing upgrades a listener and a machine behind a NAT in both orders. The old listener
// polls its targets' nodes. The upgraded listener must stay silent for more than two audits, and at each stage the ports
// must follow their target.
func TestIdlePortsSendNothing(t *testing.T) {
	t.Parallel()
	need.Root(t)
	old := nodeOptions{build: oldestRelease.build(t)}
	for name, listenerFirst := range map[string]bool{"listener first": true, "target first": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			in := newLab(t)
			server, home := in.newNode(old).atPublic(1), in.newNode(old).atSite(in.newSite(10), 12)
			client := in.newVisitor(77)
			server.startAgent("--init")
			server.awaitReady()
			home.startAgent()
			home.joinAt(server, "192.0.2.1")
			home.respond("one", "service", "game")
			server.forwardMany(2, "game")
			replace := func(from, to string) {
				home.removeService(from)
				home.respond(to, "service", "game")
				client.gets("tcp", "192.0.2.1:8000", to+" 7000")
				client.gets("udp", "192.0.2.1:8001", to+" 7001")
			}
			before := server.portRequests()
			server.eventually("the metric counts the polls of the old listener", func() error {
				if server.portRequests() == before {
					return errors.New("it has not grown")
				}
				return nil
			})

			first, second := server, home
			if !listenerFirst {
				first, second = home, server
			}
			first.upgradeAgent()
			replace("one", "two")
			second.upgradeAgent()
			server.eventually("the listener has replaced the old pins", server.hasReplicatedPins)
			// The listener commits the pins one by one, and may have asked again between two commits.
			server.eventually("the last request for the old pins is answered", func() error { return server.staysSilent(5 * time.Second) })
			if err := server.staysSilent(25 * time.Second); err != nil {
				t.Error(err)
			}
			replace("two", "three")
		})
	}
}

// upgradeAgent replaces the machine's agent with the program under test.
func (m *node) upgradeAgent() {
	m.t.Helper()
	if err := m.stopAgent(syscall.SIGTERM); err != nil {
		m.t.Fatal(err)
	}
	m.build = ""
	m.returns()
}
