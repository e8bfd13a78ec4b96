//go:build !race

package raftstore

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/ipam"
)

// These tests simulate minutes of heartbeats, which is too slow with the race detector.

// longOutage is enough for a leader to step back by a whole batch of entries, at one rejection in ten seconds.
const longOutage = 15 * time.Minute

// TestLongFullDiskAfterTruncation is TestFullDiskAfterTruncation with a long outage.
func TestLongFullDiskAfterTruncation(t *testing.T) {
	simulate(t, func(t *testing.T) { replaceOnFullDisk(t, nil, (*member1).refuseGrowth, longOutage) })
}

// TestLongFullDiskBeforeTruncation cannot even remove the entry. The follower must never apply it.
func TestLongFullDiskBeforeTruncation(t *testing.T) {
	simulate(t, func(t *testing.T) { replaceOnFullDisk(t, nil, (*member1).refuseWrites, longOutage) })
}

// TestRealFullDiskDuringTruncation fills a real file system.
func TestRealFullDiskDuringTruncation(t *testing.T) {
	simulate(t, func(t *testing.T) {
		disk := newSmallDisk(t)
		firstNodeOnDisk := func(c *Config) {
			if c.NodeID == idOf(0) {
				c.Dir = filepath.Join(string(disk), "raft")
			}
		}
		replaceOnFullDisk(t, firstNodeOnDisk, func(*member1) func() { return disk.fill(t, 0) }, longOutage)
	})
}

// TestStalledVoter: a voter that answers heartbeats, but stores no entries, does not count until it stores them again.
func TestStalledVoter(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		fault  logFault
		notice time.Duration
		outage time.Duration
	}{
		// During a long outage the leader steps back, and the voter accepts a batch of entries that it has already.
		"rejects": {logFault{appends: true}, 100 * time.Millisecond, longOutage},
		"retries": {logFault{appends: true, takesEffect: true}, 2 * rpcTimeout, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				b := newBed(t, nil)
				b.form(3, 3)
				mustProposeAny(t, b, 100)
				b.same()
				full := b.nodes[2]
				full.faults.set(tt.fault)
				mustProposeAny(t, b, 1)
				waitIn(t, tt.notice, func() bool { return b.stateOf(full) == "stalled" })
				for end := time.Now().Add(tt.outage); time.Now().Before(end); time.Sleep(time.Second) {
					if state := b.stateOf(full); state != "stalled" {
						t.Fatalf("the voter is %s, %s before its disk works", state, time.Until(end))
					}
				}
				b.wantRefusals(t, b.nodes[0], b.nodes[1], full)

				full.faults.set(logFault{})
				waitIn(t, time.Minute, func() bool { return b.stateOf(full) == "follower" })
				if err := b.anyLeader().Demote(t.Context(), b.nodes[1].id, false); err != nil {
					t.Error(err)
				}
				b.same()
			})
		})
	}
}

// TestFrequentSnapshotsBoundTheLog changes the topology more often than LogBytes are written.
func TestFrequentSnapshotsBoundTheLog(t *testing.T) { simulate(t, testFrequentSnapshotsBoundTheLog) }

func testFrequentSnapshotsBoundTheLog(t *testing.T) {
	const rounds, entriesPerRound, logBytes = 40, 25, 32 << 10
	b := newBed(t, func(c *Config) { c.LogBytes = logBytes })
	b.form(1, 1)
	n := b.nodes[0]
	for round := range rounds {
		for i := range entriesPerRound {
			version := ipam.VersionOf(strings.Repeat("v", 1+(round+i)%2))
			if _, err := n.Propose(t.Context(), ipam.Envelope{Commands: []ipam.Command{ipam.UpdateNode{Node: n.id, Address: n.address, Version: version}}}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Second)
	}
	first, err := n.log.FirstIndex()
	if err != nil {
		t.Fatal(err)
	}
	// The log keeps about LogBytes, and as much again may have come since.
	if kept, most := n.Stats().LastIndex-first, uint64(2*logBytes/entryCost); kept > most {
		t.Errorf("the log has %d entries, want at most %d", kept, most)
	}
}
