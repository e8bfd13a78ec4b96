//go:build release

package integration

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/faultfs"
	"stellar.io/stellar/internal/testx/faults"
)

// TestFaultDiskTrouble: slow, full and failing disks, of the leader, of a follower, of
// all. When they are well again everything goes on, without a restart.
func TestFaultDiskTrouble(t *testing.T) {
	b := startDisks(t, 3)
	b.load()
	leader := func() []*node {
		l, _ := leaderIn(t, b.nodes, b.nodes[0])
		return []*node{l}
	}
	follower := func() []*node {
		_, others := leaderIn(t, b.nodes, b.nodes[0])
		return others[:1]
	}
	all := func() []*node { return b.nodes }
	for range rounds() {
		for _, c := range []struct {
			what  string
			on    func() []*node
			fault func(*faultfs.Disk)
			says  string // what status says of the store; "": nothing
		}{
			{"stall", leader, func(d *faultfs.Disk) { d.StallSyncs(2 * time.Second) }, ""},
			{"full leader", leader, func(d *faultfs.Disk) { d.FailWrites(syscall.ENOSPC) }, "no space left"},
			{"full follower", follower, func(d *faultfs.Disk) { d.FailWrites(syscall.ENOSPC) }, "no space left"},
			{"all full", all, func(d *faultfs.Disk) { d.FailWrites(syscall.ENOSPC) }, "no space left"},
			{"fsync fails", leader, func(d *faultfs.Disk) { d.FailSyncs(syscall.EIO) }, "input/output error"},
		} {
			nodes := c.on()
			for _, n := range nodes {
				c.fault(b.disks[n])
			}
			time.Sleep(4 * time.Second)
			for _, n := range nodes {
				if c.says == "" {
					continue
				}
				if why := n.reason("store"); !strings.Contains(why, c.says) && !strings.Contains(why, "has not answered") {
					t.Errorf("%s: status: %s", c.what, why)
				}
			}
			for _, n := range nodes {
				b.disks[n].Heal()
			}
			b.settled()
		}
	}
	faults.Report(t, faults.Both, "fsync takes 2 s; disk full on leader, follower, all; fsync fails", "%d times each: %s", rounds(), b.finish())
}

// TestFaultPowerLoss: the power of one node, and of all at once, fails: what was not
// fsynced is gone, some of the pages that were written excepted.
func TestFaultPowerLoss(t *testing.T) {
	b := startDisks(t, 3)
	b.load()
	cuts := 0
	for range rounds() {
		some := func() float64 { return float64(b.rng.IntN(3)) / 2 }
		for _, cut := range []struct {
			nodes   []*node
			survive float64 // the chance of a page that was not fsynced
		}{
			{[]*node{b.nodes[b.rng.IntN(3)]}, some()}, {[]*node{b.nodes[b.rng.IntN(3)]}, some()},
			{b.nodes, 0}, {b.nodes, some()},
		} {
			time.Sleep(b.upTo(2 * time.Second))
			for _, n := range cut.nodes {
				_ = n.stopAgent(syscall.SIGKILL)
			}
			for _, n := range cut.nodes {
				if err := b.disks[n].PowerCut(b.rng, cut.survive); err != nil {
					t.Fatal(err)
				}
				cuts++
				n.startAgent()
			}
			b.settled()
		}
	}
	faults.Report(t, faults.Both, "power loss, 3 nodes: un-fsynced writes lost, torn pages", "%d power cuts: %s", cuts, b.finish())
}

// TestFaultDiskAlone: one node alone has nobody to go on without it: it waits for its
// disk, loses nothing over losses of power, and leads again without a restart.
func TestFaultDiskAlone(t *testing.T) {
	b := startDisks(t, 1)
	b.load()
	n := b.nodes[0]
	cuts := 0
	for range rounds() {
		for range 5 {
			time.Sleep(b.upTo(2 * time.Second))
			_ = n.stopAgent(syscall.SIGKILL)
			if err := b.disks[n].PowerCut(b.rng, float64(b.rng.IntN(3))/2); err != nil {
				t.Fatal(err)
			}
			cuts++
			n.startAgent()
			b.settled()
		}
		for _, fault := range []func(*faultfs.Disk){
			func(d *faultfs.Disk) { d.FailWrites(syscall.ENOSPC) },
			func(d *faultfs.Disk) { d.FailWrites(syscall.EROFS) },
			func(d *faultfs.Disk) { d.FailSyncs(syscall.EIO) },
			func(d *faultfs.Disk) { d.Hang() },
		} {
			fault(b.disks[n])
			n.reason("store")
			time.Sleep(3 * time.Second) // it wants to be elected again, in a term that it cannot store
			b.disks[n].Heal()
			b.settled()
		}
	}
	faults.Report(t, faults.Both, "one node: power loss, full, read-only, failing and hanging disk", "%d power cuts, %d times each: %s", cuts, rounds(), b.finish())
}

// TestFaultTmpfsFull: a real file system without room under the data of one node of
// three, and then with room again.
func TestFaultTmpfsFull(t *testing.T) {
	var data string
	b := startFaults(t, 3, faultOptions{before: func(nodes []*node) { data = nodes[0].onTmpfs() }})
	b.load()
	n := b.nodes[0]
	for range rounds() {
		free := fillFileSystem(t, data)
		if why := n.reason("store"); !strings.Contains(why, "no space left") && !strings.Contains(why, "has not answered") {
			t.Errorf("status: %s", why)
		}
		free()
		b.settled()
	}
	faults.Report(t, faults.Both, "tmpfs full under the data of one node of 3", "%d times: %s", rounds(), b.finish())
}
