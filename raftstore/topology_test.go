package raftstore

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/ipam"
)

// countSubnets returns the number of subnets that the node shows.
func (n *member1) countSubnets() (count int) {
	n.View(func(s *ipam.State) {
		for range s.Subnets() {
			count++
		}
	})
	return count
}

// TestRestartWithoutLeader stops a young cluster, and starts one voter. That voter must know the subnet that was claimed
// just before the stop.
func TestRestartWithoutLeader(t *testing.T) { simulate(t, testRestartWithoutLeader) }

func testRestartWithoutLeader(t *testing.T) {
	b := newBed(t, nil)
	b.form(3, 3)
	leader, survivor := b.leader(), b.follower()
	for _, n := range b.nodes {
		b.subnet(leader.Store, n.id)
	}
	b.same()
	for _, n := range b.nodes {
		n.stop()
	}
	survivor.start()
	time.Sleep(5 * time.Second)
	if got, leader := survivor.countSubnets(), survivor.Stats().Leader; got != 3 || leader != "" {
		t.Errorf("the voter knows %d subnets and the leader %q, want 3 subnets and no leader", got, leader)
	}
}

// TestTopologyIsSavedSoon checks that a new subnet is on the disk of each member and follower without a shutdown, as a
// power cut needs it, and that time alone causes no snapshot.
func TestTopologyIsSavedSoon(t *testing.T) { simulate(t, testTopologyIsSavedSoon) }

func testTopologyIsSavedSoon(t *testing.T) {
	b := newBed(t, nil)
	b.form(3, 3)
	leader := b.leader()
	members := append([]*member1{}, b.nodes...)
	worker := b.followOf(3)
	time.Sleep(5 * time.Second)
	b.subnet(leader.Store, worker.id)
	claimed := leader.fsm.index()
	time.Sleep(3 * time.Second)
	for _, n := range append(members, worker) {
		if saved := n.Stats().SnapshotIndex; saved < claimed {
			t.Errorf("%s has saved the entries up to %d, but the subnet's is %d", n.host, saved, claimed)
		}
	}
	before := leader.Stats().SnapshotIndex
	time.Sleep(time.Minute)
	if after := leader.Stats(); after.SnapshotIndex != before || after.AppliedIndex <= before {
		t.Errorf("after a minute of ticks the snapshot is at %d and the state at %d, want the snapshot to stay at %d", after.SnapshotIndex, after.AppliedIndex, before)
	}
}

// TestLogIsBoundedAfterFailedSnapshot writes nothing more after the snapshot that should have cut the log has failed.
func TestLogIsBoundedAfterFailedSnapshot(t *testing.T) {
	simulate(t, testLogIsBoundedAfterFailedSnapshot)
}

func testLogIsBoundedAfterFailedSnapshot(t *testing.T) {
	const logBytes = 32 << 10
	const most = logBytes / entryCost
	b := newBed(t, func(c *Config) { c.LogBytes = logBytes })
	b.form(1, 1)
	n := b.nodes[0]
	snapshots := filepath.Join(n.Store.cfg.Dir, "snapshots")
	if err := os.WriteFile(snapshots+".other", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	// The store would create the directory again if it were missing for a moment.
	exchangeWithFile := func() {
		if err := unix.Renameat2(unix.AT_FDCWD, snapshots, unix.AT_FDCWD, snapshots+".other", unix.RENAME_EXCHANGE); err != nil {
			t.Fatal(err)
		}
	}
	exchangeWithFile()
	for i := range 2 * most {
		update := ipam.UpdateNode{Node: n.id, Address: n.address, Version: ipam.VersionOf(strings.Repeat("v", 1+i%2))}
		if _, err := n.Propose(t.Context(), ipam.Envelope{Commands: []ipam.Command{update}}); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(3 * sizeLook)
	exchangeWithFile()
	time.Sleep(maxSnapshotPause)
	first, err := n.log.FirstIndex()
	if err != nil {
		t.Fatal(err)
	}
	if kept := n.Stats().LastIndex - first; kept > most {
		t.Errorf("the log has %d entries, want at most %d", kept, most)
	}
}
