//go:build release

package integration

import (
	"path/filepath"
	"testing"
)

// TestClusterFromACopy: the disks of all servers are lost, and there is a copy of one
// server's data directory. Put back on its machine and recovered, it is the cluster
// again: what was given there since the copy is held, and its containers lose no packet.
// Another server, whose disk is empty, takes its own place with --replace, when what it
// had attached is cleaned up; its containers are attached anew (docs/operations/recovery.md).
func TestClusterFromACopy(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2)
	a, b := nodes[0], nodes[1]
	a.routed(a, b)
	b.routed(a, b)
	before := []endpoint{a.start(unique("before-a")), b.start(unique("before-b"))}
	recoverFromCopy := a.copyData()
	since := a.start(unique("since-a"))
	a.leased(before[0], since)
	watchKernels(t, a, b)
	lost := a.pinging(before[0].Container, since.Address)

	a.loseDisk()
	b.loseDisk()
	recoverFromCopy()
	a.awaitReady()
	a.cli("cluster", "end-reclaim", "-y") // before it nobody joins
	if out, err := b.host.Output(binary, "agent", "cleanup", "-y", "--data-dir", filepath.Join(b.dir, "data"), "--run-dir", filepath.Join(b.dir, "run")); err != nil {
		t.Fatalf("cleanup: %v\n%s", err, out)
	}
	b.startAgent()
	if out, err := b.tryJoin(a, a.token(), "--replace", b.name); err != nil {
		t.Fatalf("b takes its place: %v\n%s", err, out)
	}
	b.awaitReady()
	for _, n := range []*node{a, b} {
		n.routed(a, b)
		n.leased(before[0], since)
	}
	if e := a.await(since.Container, "attached"); e.Address != since.Address {
		t.Errorf("%+v, was %+v", e, since)
	}
	wantNoLoss(t, "a copy is put back", lost)
	a.reaches(since.Container, b.await(before[1].Container, "attached").Address)
	a.reaches(since.Container, b.start(unique("fresh-b")).Address)
}
