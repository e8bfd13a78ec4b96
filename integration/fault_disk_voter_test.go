//go:build release

package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
)

// TestFullVoterDoesNotCount: while a voter's disk is full, no command on any node counts on that voter.
func TestFullVoterDoesNotCount(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 3, nodeOptions{})
	a, b, full := nodes[0], nodes[1], nodes[2]
	data := full.onTmpfs()
	form(nodes)
	awaitVoters(t, nodes)
	a.cli("raft", "transfer-leader", a.name)

	free := fillFileSystem(t, data)
	a.growLogUntilStalled(full)
	for _, n := range nodes {
		n.awaitStatus("quorum WARN 3 voters; the cluster tolerates no failure; new entries are not stored on c")
		if got := n.raftStats().Tolerates; got != 0 || !n.findsStalled(full) {
			t.Errorf("on %s: tolerates %d, peers %+v", n.name, got, n.raftPeers())
		}
		n.refuses(7, "store entries", "raft", "demote", "-y", b.name)
		n.refuses(7, "store entries", "raft", "remove", "-y", b.name)
		n.refuses(7, "removal would lose quorum", "node", "rm", "-y", b.name)
	}
	b.refuses(7, "does not store new entries", "raft", "transfer-leader", full.name)
	b.refuses(7, "removal would lose quorum", "cluster", "leave", "-y")
	wantFinding := func(n *node, code, fix string) {
		t.Helper()
		findings := n.checkReport().Items
		if !slices.ContainsFunc(findings, func(f api.CheckFinding) bool { return f.Code == code && strings.Contains(f.Mend, fix) }) {
			t.Errorf("on %s: want %s with the fix %q: %+v", n.name, code, fix, findings)
		}
	}
	wantFinding(b, "quorum", "on node c: stellar check")
	wantFinding(full, "disk-full", "")

	b.changesVotes(a, "2 voters; the cluster tolerates no failure", "ab", "raft", "demote", full.name)
	a.refuses(7, "does not store new entries", "raft", "promote", full.name)

	free()
	a.eventually("the promotion succeeds", func() error {
		_, err := a.run("raft", "promote", full.name)
		return err
	})
	for _, n := range nodes {
		n.awaitStatus("quorum OK 3 voters; the cluster tolerates 1 failure")
	}
	sameState(t, nodes)
}

func (n *node) findsStalled(other *node) bool {
	return slices.ContainsFunc(n.raftPeers(), func(p api.RaftPeer) bool { return p.Node == other.name && p.State == api.RaftStalled })
}

// growLogUntilStalled adds DNS records until a node with a full disk has used up the free pages of its log file.
func (n *node) growLogUntilStalled(full *node) {
	n.t.Helper()
	for record := range 1000 {
		args := []string{"dns", "set", fmt.Sprint("record", record)}
		for host := range 50 {
			args = append(args, fmt.Sprintf("198.18.%d.%d", record%256, host+1))
		}
		n.cli(args...)
		if n.findsStalled(full) {
			return
		}
	}
	n.t.Fatalf("%s is not stalled: %+v", full.name, n.raftPeers())
}

// onTmpfs puts the node's data directory on a small file system, before its agent starts. It returns that directory.
func (n *node) onTmpfs() (data string) {
	n.t.Helper()
	n.mayLog = "level=ERROR"
	data = filepath.Join(n.dir, "data")
	if err := errors.Join(os.Mkdir(data, 0o700), syscall.Mount("stellar-test", data, "tmpfs", 0, "size=8m,mode=0700")); err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() {
		n.stopAll()
		n.eventually("nobody uses the file system", func() error { return syscall.Unmount(data, 0) })
	})
	return data
}

// fillFileSystem uses up all space in dir, until free is called.
func fillFileSystem(t *testing.T, dir string) (free func()) {
	t.Helper()
	filler, err := os.Create(filepath.Join(dir, "filler"))
	if err != nil {
		t.Fatal(err)
	}
	for block := make([]byte, 4096); err == nil; {
		_, err = filler.Write(block)
	}
	if closed := filler.Close(); !errors.Is(err, syscall.ENOSPC) || closed != nil {
		t.Fatal(errors.Join(err, closed))
	}
	return func() {
		if err := os.Remove(filler.Name()); err != nil {
			t.Fatal(err)
		}
	}
}
