package integration

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// awaitFence waits until the agent has ended as a duplicate, and returns the end of its log.
func (m *node) awaitFence() string {
	m.t.Helper()
	m.eventuallyAfter(time.Minute, "the agent ends", func() error {
		if len(m.ended) == 0 {
			return errorText("the agent runs")
		}
		return nil
	})
	err := m.stopAgent(syscall.SIGTERM)
	if err == nil || !strings.Contains(m.tail(), "another machine runs with this node's identity") {
		m.t.Fatalf("the agent has ended with %v:\n%s", err, m.tail())
	}
	return m.tail()
}

// fenceClone boots a clone of the machine on its LAN, with the machine's address number host. Other nodes then reach only
// one copy at a time. fenceClone restarts the machine's agent, and returns the clone when that is fenced.
func (m *node) fenceClone(site *lanSite, host int) *node {
	m.t.Helper()
	clone := m.lab.newNode(nodeOptions{})
	if err := m.stopAgent(syscall.SIGTERM); err != nil {
		m.t.Fatal(err)
	}
	data := m.t.TempDir()
	m.host.Run(m.t, "cp", "-a", filepath.Join(m.dir, "data"), data)
	m.startAgent()
	m.awaitReady()

	clone.atSite(site, host) // before the clone takes the name, from which its MAC address derives
	clone.name, clone.mayLog = m.name, m.mayLog
	clone.host.Run(m.t, "cp", "-a", filepath.Join(data, "data"), clone.dir)
	for _, each := range []*node{m, clone} {
		// The kernel's own ARP requests would make the copies alternate too, but only after up to a minute.
		each.host.Run(m.t, "sysctl", "-qw", "net.ipv4.neigh.eth0.base_reachable_time_ms=3600000")
	}
	clone.launch()
	if log := clone.awaitFence(); !strings.Contains(log, "first give it an IP address") {
		m.t.Errorf("the message does not ask for another address:\n%s", log)
	}
	return clone
}

// outlivesClone checks that a member goes on working after its clone is fenced, that the clone stays fenced, and that the
// message's fix turns the clone into a new node.
func (m *node) outlivesClone(site *lanSite, host int, server *node, serverAddress string) {
	m.t.Helper()
	clone := m.fenceClone(site, host)
	server.leased(m.serve("after-fence"))

	if err := os.Truncate(clone.log, 0); err != nil {
		m.t.Fatal(err)
	}
	clone.launch()
	clone.awaitFence()

	clone.name = "z"
	clone.atSite(site, 99)
	reset := []string{"agent", "reset", "--yes", "--data-dir", filepath.Join(clone.dir, "data"), "--run-dir", filepath.Join(clone.dir, "run")}
	clone.host.Run(m.t, binary, append(reset, clone.flags...)...)
	clone.startAgent()
	clone.joinAt(server, serverAddress)
	m.awaitPacket("after-fence", clone.serve("new").Address)
}
