package integration

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"stellar.io/stellar/internal/testx/scenario"
	"stellar.io/stellar/internal/testx/wait"
)

// damageStore follows docs/cluster.md, "When something is lost".
func (c *scenarioCluster) damageStore(node int) {
	w, m := c.world, c.nodes[node]
	onlyServer := w.IsServer(node) && len(w.Members(w.IsServer)) == 1
	file := "raft/raft.db"
	if onlyServer {
		c.backupFile = m.backup()
	}
	c.must(m.stopAgent(syscall.SIGTERM))
	if _, err := os.Stat(filepath.Join(m.dir, "data", file)); errors.Is(err, os.ErrNotExist) {
		file = "raft/state.snapshot" // of a follower
	}
	m.mayLog = "level=ERROR"
	m.spoil(file, "default")
	m.startAgent()
	switch {
	case onlyServer:
		m.cli("cluster", "restore", c.backupFile, "--wait", "0s", "--yes")
		m.awaitRestored()
	case w.IsServer(node):
		m.cli(append([]string{"cluster", "join", "--replace", m.name}, c.joinFlags(w, node, "--replace", m.name)...)...)
	}
	m.awaitReady()
}

// restore follows docs/cluster.md, "Replace a lost server".
func (c *scenarioCluster) restore(e scenario.Event, next *scenario.World) {
	c.powerOff(e.Node)
	hostNumber := c.nodes[e.Node].hostNumber
	if e.Kind == scenario.RestoreElsewhere {
		hostNumber = c.nextAddress(e.Node)
	}
	c.install(e.Node, hostNumber)
	m := c.nodes[e.Node]
	m.cli("cluster", "restore", c.backupFile, "--wait", "0s", "--yes")
	if e.Kind == scenario.RestoreElsewhere {
		c.announce(next, e.Node, func(n int) bool {
			return !next.Dialable(n) || next.Kind(e.Node) == scenario.Cloud || !slices.Contains(c.inBackup, n)
		})
	}
	m.awaitRestored()
	c.createNetworks(e.Node)
	c.startContainers(e.Node)
}

// rejoin removes a node whose containers keep running, and joins the machine again (docs/cluster.md).
func (c *scenarioCluster) rejoin(node int, next *scenario.World) {
	m := c.nodes[node]
	m.mayLog = "level=ERROR"
	c.nodes[0].cli("node", "rm", m.name, "--force", "--yes", "--timeout", wait.Timeout.String())
	m.awaitRemoved()
	// A join resets the node by itself only if all its containers are in connected networks.
	needsReset := func(container int) bool { return !c.world.InConnectedNetworks(container) }
	if slices.ContainsFunc(c.containersOn(node), needsReset) {
		m.cli("agent", "reset", "--yes")
	}
	c.join(next, node)
	for _, i := range c.containersOn(node) {
		if next.IsExternal(i) { // The reset has deleted the service.
			c.startExternal(next, i)
			continue
		}
		c.containers[i] = scenarioContainer{}
		c.findContainer(next, i)
	}
}

// replace follows docs/cluster.md, "Remove or replace a machine".
func (c *scenarioCluster) replace(node int, next *scenario.World) {
	c.powerOff(node)
	c.install(node, c.nodes[node].hostNumber)
	m := c.nodes[node]
	c.createNetworks(node)
	m.cli(append([]string{"cluster", "join", "--replace", m.name}, c.joinFlags(next, node, "--replace", m.name)...)...)
	m.awaitReady()
	c.startContainers(node)
}

// awaitRemoved waits until the node has learned of its removal from the cluster.
func (n *node) awaitRemoved() {
	n.t.Helper()
	n.eventually(n.name+" knows of its removal", func() error {
		if out, _ := n.run("status"); !strings.Contains(out, "node was removed") { // The command fails on a removed node.
			return errors.New(out)
		}
		return nil
	})
}

// spoil flips a bit in every place of a file of the data directory that has the text.
func (n *node) spoil(name, text string) {
	n.t.Helper()
	path := filepath.Join(n.dir, "data", name)
	data, err := os.ReadFile(path)
	if err != nil {
		n.t.Fatal(err)
	}
	found := false
	for at := range data {
		if bytes.HasPrefix(data[at:], []byte(text)) {
			data[at] ^= 1
			found = true
		}
	}
	if !found {
		n.t.Fatalf("%s has no %q", name, text)
	}
	if err := os.WriteFile(path, data, 0o600); err != nil {
		n.t.Fatal(err)
	}
}
