//go:build release

package integration

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"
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

// portTraffic returns the node's metrics that would grow if it asked another node about ports, or changed a pin.
func (n *node) portTraffic() string {
	n.t.Helper()
	_, metrics := n.get("/metrics")
	var counters strings.Builder
	for line := range strings.Lines(metrics) {
		countsPortRequests := strings.Contains(line, "_count{") && strings.Contains(line, "Ports/")
		if countsPortRequests || strings.HasPrefix(line, "stellar_raft_last_index ") {
			counters.WriteString(line)
		}
	}
	return counters.String()
}

// TestIdlePortsSendNothing forwards ports to a machine behind a NAT, and counts the listener's requests during more than two
// audits. The ports must then still follow their target.
func TestIdlePortsSendNothing(t *testing.T) {
	t.Parallel()
	in := newInternet(t)
	server, home := in.newMachine(nodeOptions{}).atPublic(1), in.newMachine(nodeOptions{}).atSite(in.newSite(10), 12)
	client := in.newVisitor(77)
	server.startAgent("--init")
	server.awaitReady()
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	home.respond("one", "service", "game")
	server.forwardMany(4, "game")
	for _, m := range []*machine{server, home} {
		if err := m.stopAgent(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		m.returns()
	}
	server.awaitPort("a 8000/tcp", "b", "")
	if counters := server.portTraffic(); !strings.Contains(counters, "Ports/") {
		t.Fatalf("the metrics do not count the requests of `port ls`:\n%s", counters)
	}

	server.eventually("the cluster has settled", func() error { return server.staysSilent(5 * time.Second) })
	if err := server.staysSilent(25 * time.Second); err != nil {
		t.Error(err)
	}

	home.removeService("one")
	home.launchResponder("two", "service", "game")
	client.gets("tcp", "192.0.2.1:8000", "two 7000")
	client.gets("udp", "192.0.2.1:8001", "two 7001")
}

// staysSilent waits, and returns an error if portTraffic has changed meanwhile.
func (n *node) staysSilent(d time.Duration) error {
	before := n.portTraffic()
	time.Sleep(d)
	if after := n.portTraffic(); after != before {
		return fmt.Errorf("within %s, the counters of node %s have grown from\n%sto\n%s", d, n.name, before, after)
	}
	return nil
}
