//go:build faults || release

package raftstore

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/faults"
	"stellar.io/stellar/ipam"
)

const (
	rollbackSeeds = 16
	rollbackSteps = 30
)

// TestFaultRollbacks: in clusters with one or three voters, another member and a follower, nodes commit, restart and are
// cut off at random, and one node is rolled back, with or without its memory. At the end each node either has the
// leader's state, or both report its divergence. No other node has forgotten a registration that it had applied.
func TestFaultRollbacks(t *testing.T) {
	first, seeds := faults.Seed(t, "./raftstore"), uint64(rollbackSeeds)
	if os.Getenv(faults.EnvSeed) != "" {
		seeds = 1
	}
	for seed := first; seed < first+seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			simulate(t, func(t *testing.T) { runRollbackHistory(t, seed) })
		})
	}
}

// rollbackHistory is one run of TestFaultRollbacks.
type rollbackHistory struct {
	*bed
	rng        *rand.Rand
	victim     *member1 // the node that is rolled back
	image      machineImage
	registered int                        // the number of the next node to register
	seen       map[*member1][]ipam.NodeID // the registrations that each node has applied
}

func runRollbackHistory(t *testing.T, seed uint64) {
	defer func() {
		if t.Failed() {
			t.Log(faults.Replay("TestFaultRollbacks", "./raftstore", seed))
		}
	}()
	h := &rollbackHistory{rng: rand.New(rand.NewPCG(seed, 7)), registered: 10, seen: map[*member1][]ipam.NodeID{}}
	voters, trailingLogs := []int{1, 1, 3}[h.rng.IntN(3)], []int{0, 8}[h.rng.IntN(2)]
	h.bed = newBed(t, func(c *Config) {
		c.Voters, c.TrailingLogs, c.FollowLog, c.DeadTime = voters, uint64(trailingLogs), trailingLogs, time.Hour
	})
	h.form(voters+1, voters)
	h.followOf(voters + 1)
	h.victim = h.nodes[0]
	if h.rng.IntN(4) == 0 {
		h.victim = h.nodes[h.rng.IntN(len(h.nodes))]
	}
	t.Logf("%d voters, %d trailing entries, rollbacks of %s", voters, trailingLogs, h.victim.host)
	h.same()
	h.image = h.victim.saveImage()
	for range rollbackSteps {
		h.step()
		time.Sleep(time.Duration(h.rng.IntN(1500)) * time.Millisecond)
		h.noteRegistrations()
	}
	for _, n := range h.nodes {
		h.f.isolate(n.host, h.hosts(), false)
	}
	h.check()
}

func (h *rollbackHistory) step() {
	n := h.nodes[h.rng.IntN(len(h.nodes))]
	switch kind := h.rng.IntN(12); kind {
	case 0, 1, 2:
		h.propose(ticks(1 + h.rng.IntN(12))...)
	case 3, 4:
		h.registered++
		h.propose(worker(h.registered))
	case 5:
		h.t.Logf("%s is cut off", n.host)
		h.f.isolate(n.host, h.hosts(), true)
	case 6, 7:
		h.t.Log("all links work")
		for _, n := range h.nodes {
			h.f.isolate(n.host, h.hosts(), false)
		}
	case 8:
		h.t.Logf("%s restarts", n.host)
		n.stop()
		n.restart()
	case 9:
		h.t.Log("a new image is saved")
		h.image = h.victim.saveImage()
	default:
		withMemory := kind == 10
		h.t.Logf("rollback, with memory: %t", withMemory)
		h.victim.rollBack(h.image, withMemory)
		h.victim.restart()
	}
}

// propose tries each command once. The cluster may have no leader.
func (h *rollbackHistory) propose(commands ...ipam.Command) {
	for _, c := range commands {
		if leader := h.leader(); leader != nil {
			_, err := leader.Propose(within(h.t, time.Second), ipam.Envelope{Commands: []ipam.Command{c}})
			h.t.Logf("%s proposes %T, and is at %d: %v", leader.host, c, leader.fsm.index(), err)
		}
	}
}

// registrations returns the nodes in the state that n itself has applied.
func registrations(n *member1) (ids []ipam.NodeID) {
	n.fsm.mu.RLock()
	defer n.fsm.mu.RUnlock()
	for node := range n.fsm.state.Nodes() {
		ids = append(ids, node.ID)
	}
	return ids
}

func (h *rollbackHistory) noteRegistrations() {
	for _, n := range h.nodes {
		if n != h.victim {
			h.seen[n] = append(h.seen[n], registrations(n)...)
		}
	}
}

func (h *rollbackHistory) check() {
	time.Sleep(detectionTime)
	h.commitEach(ticks(100)...) // The leader passes every index that any node has reached.
	time.Sleep(detectionTime)
	leader := h.anyLeader()
	for _, n := range h.nodes {
		for _, id := range h.seen[n] {
			if !slices.Contains(registrations(n), id) {
				h.t.Fatalf("%s has forgotten the node %s", n.host, id)
			}
		}
		if n.Stats().DivergedFrom != "" && slices.Contains(leader.DivergedPeers(), n.id) {
			h.t.Logf("%s reports its divergence", n.host)
			continue
		}
		h.atSameIndex(n)
		_, want := leader.hash()
		if index, got := n.hash(); got != want {
			h.t.Errorf("%s and the leader have different states at index %d, and neither reports it", n.host, index)
		}
	}
}
