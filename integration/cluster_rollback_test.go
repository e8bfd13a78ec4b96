package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestRolledBackControlNode: the only voter is rolled back to a copy of its disk, and so forgets a revoked grant, a removed
// laptop and a node. A member of Raft, a follower behind a NAT and the forgotten node stop following it, and all four
// print the recovery. That recovery keeps the removals and the subnets. After a second rollback, the restore of a snapshot
// does the same.
func TestRolledBackControlNode(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	a, b := in.newNode(nodeOptions{}).atPublic(1), in.newNode(nodeOptions{}).atPublic(2)
	c, d := in.newNode(nodeOptions{}).atSite(in.newSite(10), 12), in.newNode(nodeOptions{}).atPublic(3)
	a.startAgent("--init")
	a.awaitReady()
	b.startAgent()
	b.join(a, a.token("--role", "node"))
	c.startAgent()
	c.joinAt(a, "192.0.2.1")
	a.cli("network", "create", "secret")
	a.cli("network", "allow", "default", "secret", "--yes")
	a.eventually("a client is added", func() error { _, err := a.run("client", "add", "stolen"); return err })
	client, db := b.start("client"), b.in("secret", "db")
	b.awaitPacket(client.Container, db.Address)

	rollBack := a.saveDisk()
	a.cli("network", "deny", "default", "secret")
	a.cli("client", "rm", "stolen", "--yes")
	d.startAgent()
	d.join(a, a.token("--role", "node"))
	late := d.start("late")
	nodes := []*node{a, b, c, d}
	sameState(t, nodes)

	for _, n := range nodes {
		n.mayLog = "as after a rollback"
	}
	rollBack()
	for i := range 50 { // The leader's index passes that of the other nodes.
		a.cli("dns", "set", fmt.Sprint("record", i), "192.0.2.200")
	}
	for _, n := range nodes {
		n.awaitRollbackReport(a.name)
	}
	a.awaitOutput("diverged", "raft", "peers")
	b.cannot(client.Container, db.Address)

	_ = a.stopAgent(syscall.SIGTERM)
	a.recoverAlone()
	a.claimed(4)
	a.cli("cluster", "end-reclaim", "-y")
	sameState(t, nodes)
	if out := a.cli("client", "ls") + a.cli("network", "grants"); strings.Contains(out, "stolen") || strings.Contains(out, "secret") {
		t.Errorf("revoked access is back:\n%s", out)
	}
	b.cannot(client.Container, db.Address)
	b.awaitPacket(client.Container, late.Address)
	a.leased(client, db, late)

	a.cli("network", "allow", "default", "secret", "--yes")
	rollBack = a.saveDisk()
	a.cli("network", "deny", "default", "secret")
	sameState(t, nodes)
	rollBack()
	for _, n := range nodes {
		n.awaitRollbackReport(a.name)
	}
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	a.cli("raft", "snapshot", "save", snapshot)
	a.cli("raft", "snapshot", "restore", snapshot, "--yes")
	a.claimed(4)
	a.cli("cluster", "end-reclaim", "-y")
	sameState(t, nodes)
	b.cannot(client.Container, db.Address)
	for _, n := range nodes {
		n.awaitNoFindings()
	}
}

// saveDisk copies the data directory of a running agent. rollBack kills the agent, and starts it with that copy.
func (n *node) saveDisk() (rollBack func()) {
	n.t.Helper()
	data, image := filepath.Join(n.dir, "data"), filepath.Join(n.t.TempDir(), "data")
	agent := n.agent.Process
	err := errors.Join(agent.Signal(syscall.SIGSTOP), os.CopyFS(image, os.DirFS(data)), agent.Signal(syscall.SIGCONT))
	if err != nil {
		n.t.Fatal(err)
	}
	return func() {
		n.t.Helper()
		n.loseDisk()
		if err := os.CopyFS(data, os.DirFS(image)); err != nil {
			n.t.Fatal(err)
		}
		n.startAgent()
		n.eventually(n.name+" attaches containers", func() error { _, err := n.run("wait", "ready"); return err })
	}
}

// awaitRollbackReport waits until `status` and `check` fail, name the rollback, and print the recovery of the leader.
func (n *node) awaitRollbackReport(leader string) {
	n.t.Helper()
	for _, command := range []string{"status", "check"} {
		n.eventually(command+" on "+n.name+" reports the rollback", func() error {
			out, err := n.run(command)
			namesLeader := n.name == leader || strings.Contains(out, "on node "+leader+": ")
			if err == nil || !strings.Contains(out, "was rolled back") || !strings.Contains(out, "stellar raft recover") || !namesLeader {
				return fmt.Errorf("%w\n%s", err, out)
			}
			return nil
		})
	}
}
