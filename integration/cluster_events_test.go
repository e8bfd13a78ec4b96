//go:build release

package integration

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// TestNodeEvents: a server, a worker in Raft and a follower behind a NAT each report once that another node is lost or
// back. The restart of an agent is no event. TestClusterRemoval covers several voters.
func TestNodeEvents(t *testing.T) {
	t.Parallel()
	sites := testx.NewSites(t, 4, 2)
	var all []*node
	for i := range 4 {
		all = append(all, newNode(t, sites, i, nodeOptions{}))
	}
	server, worker, home, spare := all[0], all[1], all[2], all[3]
	server.startAgent("--init")
	server.awaitReady()
	for _, n := range all[1:] {
		n.startAgent()
		n.join(server, server.token("--role", "node"))
	}
	watchers := all[:3]
	for _, n := range watchers {
		n.awaitNodeEvents(spare.name, "node-joined")
	}

	// A read of events starts a survey. So only the streams are watched, which shows that the leader tells the others.
	streams := map[*node]string{}
	for _, n := range watchers {
		streams[n] = n.followEvents()
	}
	await := func(nodes []*node, want ...string) {
		t.Helper()
		for _, n := range nodes {
			n.eventuallyAfter(20*time.Second, n.name+" has streamed the events", func() error {
				out, err := os.ReadFile(streams[n])
				if err == nil && !slices.Equal(nodeEventType.FindAllString(string(out), -1), want) {
					return errorText(out)
				}
				return err
			})
		}
	}
	_ = spare.stopAgent(syscall.SIGTERM)
	spare.startAgent()
	spare.awaitReady()
	time.Sleep(10 * time.Second) // The surveys that the streams have started end.
	_ = spare.stopAgent(syscall.SIGKILL)
	await(watchers, "node-lost")
	spare.startAgent()
	await(watchers, "node-lost", "node-returned")

	// The only voter's agent stops, and its machine goes on answering.
	_ = server.stopAgent(syscall.SIGKILL)
	others := []*node{worker, home}
	await(others, "node-lost", "node-returned", "node-lost")
	server.startAgent()
	await(others, "node-lost", "node-returned", "node-lost", "node-returned")
	spare.awaitNodeEvents("*", "node-lost", "node-returned")
	server.awaitReady()
	server.awaitNodeEvents("*")

	server.cli("node", "rm", "-y", spare.name)
	await(others, "node-lost", "node-returned", "node-lost", "node-returned", "node-removed")
}

var nodeEventType = regexp.MustCompile(`\bnode-(joined|lost|returned|removed)\b`)

// followEvents streams n's new events into a file until the test ends, and returns the file's path.
func (n *node) followEvents() string {
	file, socket := filepath.Join(n.t.TempDir(), "events"), "unix://"+filepath.Join(n.dir, "run", "stellar.sock")
	n.background(n.host, "sh", "-c", `exec "$0" -a "$1" events -f --tail 0 >"$2"`, binary, socket, file)
	return file
}
