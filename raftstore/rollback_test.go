package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/ipam"
)

// detectionTime is the time within which both sides must report a divergence.
const detectionTime = 10 * time.Second

// machineImage is a snapshot of a node's virtual machine.
type machineImage struct {
	dir  string
	led  bool // the node was the leader
	lone bool // the node was the only voter
}

// saveImage copies the store of a running node.
func (n *member1) saveImage() machineImage {
	n.b.t.Helper()
	synctest.Wait() // No write is under way.
	stats := n.Stats()
	image := machineImage{dir: filepath.Join(n.b.t.TempDir(), "raft"), led: stats.State == "leader", lone: stats.Voters == 1}
	if err := os.CopyFS(image.dir, os.DirFS(n.cfg.Dir)); err != nil {
		n.b.t.Fatal(err)
	}
	return image
}

// rollBack stops a node and replaces its store by an image. The caller starts the node.
//
// A test cannot restore a process's memory. With withMemory, it produces the effects on the log instead: a leader goes on
// appending entries in its former term, and the only voter stays the leader of that term.
func (n *member1) rollBack(image machineImage, withMemory bool) {
	t := n.b.t
	t.Helper()
	n.b.mayDiverge.Store(true)
	n.b.f.kill(n.host, n.b.hosts())
	n.stop()
	if err := errors.Join(os.RemoveAll(n.cfg.Dir), os.CopyFS(n.cfg.Dir, os.DirFS(image.dir))); err != nil {
		t.Fatal(err)
	}
	if !withMemory || !image.led {
		return
	}
	f, err := openFiles(n.cfg.withDefaults(), n.cfg.Dir, false)
	if err != nil {
		t.Fatal(err)
	}
	term, termErr := f.bolt.GetUint64([]byte(keyCurrentTerm))
	last, lastErr := f.bolt.LastIndex()
	data, encodeErr := tickEnvelope().Encode()
	err = errors.Join(termErr, lastErr, encodeErr)
	for i := range uint64(2) {
		tag := n.newTag()
		entry := taggedEntry(data, tag[:])
		entry.Index, entry.Term, entry.AppendedAt = last+1+i, term, time.Now()
		err = errors.Join(err, f.bolt.StoreLog(&entry))
	}
	if image.lone { // Its election then yields the former term.
		err = errors.Join(err, f.bolt.SetUint64([]byte(keyCurrentTerm), term-1), f.bolt.SetUint64([]byte(keyLastVoteTerm), term-1))
	}
	if err := errors.Join(err, f.bolt.Close()); err != nil {
		t.Fatal(err)
	}
}

// commitEach proposes each command as an entry of its own.
func (b *bed) commitEach(commands ...ipam.Command) {
	b.t.Helper()
	for _, c := range commands {
		b.retry(func() error {
			results, err := b.anyLeader().Propose(within(b.t, 2*time.Second), ipam.Envelope{Commands: []ipam.Command{c}})
			if err != nil {
				return err
			}
			return results[0].Err
		})
	}
}

// ticks returns equal commands, which only their tags tell apart.
func ticks(count int) []ipam.Command {
	return slices.Repeat([]ipam.Command{ipam.Tick{Elapsed: time.Second}}, count)
}

func worker(i int) ipam.RegisterNode {
	node := register(i)
	node.Role = ipam.RoleNode
	return node
}

// reportsDivergence reports whether a node and its leader both know that the node has diverged.
func reportsDivergence(n, leader *member1) bool {
	stats := n.Stats()
	return stats.DivergedFrom == leader.id && stats.Leader == "" && slices.Contains(leader.DivergedPeers(), n.id)
}

func (n *member1) hash() (index uint64, sum [32]byte) {
	n.View(func(st *ipam.State) { index, sum = st.Index(), st.Hash() })
	return index, sum
}

// rollbackCase is one way in which the only voter loses entries that the other nodes have applied.
type rollbackCase struct {
	name         string
	lost         []ipam.Command // committed after the image was saved
	lostTerms    int
	meanwhile    []ipam.Command // committed after the rollback, while the other nodes are cut off
	restart      bool           // the other nodes restart meanwhile
	trailingLogs uint64
}

var rollbackCases = []rollbackCase{
	{name: "the leader is behind", lost: ticks(30)},
	{name: "the leader has lost terms", lost: ticks(30), lostTerms: 20},
	{name: "the leader has passed", lost: ticks(5), meanwhile: ticks(30)},
	{name: "the others have restarted", lost: append(ticks(5), worker(10)), meanwhile: ticks(30), restart: true},
	{name: "the others have compacted their logs", lost: append(ticks(30), worker(10)), trailingLogs: 2},
	{name: "the leader has compacted its log", lost: []ipam.Command{worker(10)}, meanwhile: append(ticks(30), worker(11)), trailingLogs: 2},
}

// TestRolledBackVoter: a member of Raft and a follower keep their state when the only voter is rolled back, and all three
// nodes report it.
func TestRolledBackVoter(t *testing.T) {
	t.Parallel()
	for _, c := range rollbackCases {
		for _, withMemory := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, with memory: %t", c.name, withMemory), func(t *testing.T) {
				simulate(t, func(t *testing.T) { testRolledBackVoter(t, c, withMemory) })
			})
		}
	}
}

func testRolledBackVoter(t *testing.T, c rollbackCase, withMemory bool) {
	b := newBed(t, func(cfg *Config) { cfg.TrailingLogs, cfg.FollowLog = c.trailingLogs, int(c.trailingLogs) })
	b.form(2, 1)
	leader, others := b.nodes[0], []*member1{b.nodes[1], b.followOf(2)}
	image := leader.saveImage()
	for range c.lostTerms {
		leader.stop()
		leader.restart()
		b.waitLeader(leader)
	}
	b.commitEach(c.lost...)
	time.Sleep(2 * snapshotCheckInterval)
	b.same()
	wantIndex, wantSum := others[0].hash()

	leader.rollBack(image, withMemory)
	leader.configure()
	leader.start()
	b.commitEach(c.meanwhile...)
	time.Sleep(2 * snapshotCheckInterval)
	for _, n := range others {
		if c.restart {
			n.stop()
			n.configure()
			n.start()
		}
	}
	b.f.isolate(leader.host, b.hosts(), false)
	waitIn(t, detectionTime, func() bool { return reportsDivergence(others[0], leader) && reportsDivergence(others[1], leader) })

	b.commitEach(ticks(50)...)
	for range 2 * divergedPause / time.Second {
		time.Sleep(time.Second)
		for _, n := range others {
			if index, sum := n.hash(); index != wantIndex || sum != wantSum || !reportsDivergence(n, leader) {
				t.Fatalf("%s is at index %d, had applied %d, and has %+v", n.host, index, wantIndex, n.Stats())
			}
		}
	}
	for _, n := range others {
		if _, err := n.Propose(within(t, time.Second), tickEnvelope()); !errors.Is(err, ErrNoLeader) {
			t.Errorf("a proposal on %s: %v, want %v", n.host, err, ErrNoLeader)
		}
	}
	if state := leader.Peers()[1].State; state != "diverged" {
		t.Errorf("the leader lists the member as %s", state)
	}
}

// TestRollbackBeforeJoin: nodes that the rolled-back leader has never heard of report the rollback too.
func TestRollbackBeforeJoin(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := newBed(t, nil)
		b.form(1, 1)
		leader := b.nodes[0]
		image := leader.saveImage()
		member, follower := b.join(1), b.followOf(2)
		leader.rollBack(image, false)
		leader.restart()
		b.commitEach(ticks(30)...)
		waitIn(t, detectionTime, func() bool { return reportsDivergence(member, leader) && reportsDivergence(follower, leader) })
	})
}

// TestRollbackIsUndone: diverged nodes follow again once the leader has their history again.
func TestRollbackIsUndone(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := newBed(t, nil)
		b.form(2, 1)
		leader, member, follower := b.nodes[0], b.nodes[1], b.followOf(2)
		old := leader.saveImage()
		b.commitEach(ticks(5)...)
		b.same()
		latest := leader.saveImage()
		leader.rollBack(old, false)
		leader.restart()
		waitIn(t, detectionTime, func() bool { return reportsDivergence(member, leader) && reportsDivergence(follower, leader) })
		leader.rollBack(latest, false)
		leader.restart()
		waitIn(t, detectionTime, func() bool { return member.Stats().Leader != "" && follower.Stats().Leader != "" })
		b.commitEach(ticks(1)...)
		b.same()
	})
}

// TestOneOfThreeRolledBack: a rolled-back voter catches up with the other two, whether it has led or not.
func TestOneOfThreeRolledBack(t *testing.T) {
	t.Parallel()
	for _, led := range []bool{false, true} {
		for _, withMemory := range []bool{false, true} {
			t.Run(fmt.Sprintf("led: %t, with memory: %t", led, withMemory), func(t *testing.T) {
				simulate(t, func(t *testing.T) { testOneOfThreeRolledBack(t, led, withMemory) })
			})
		}
	}
}

func testOneOfThreeRolledBack(t *testing.T, led, withMemory bool) {
	b := newBed(t, nil)
	b.form(3, 3)
	b.followOf(3)
	n := b.follower()
	if led {
		n = b.anyLeader()
	}
	b.same()
	image := n.saveImage()
	b.commitEach(worker(10), worker(11), worker(12))
	b.same()
	n.rollBack(image, withMemory)
	b.mayDiverge.Store(false)
	leader := b.anyLeader()
	n.restart()
	waitIn(t, detectionTime, func() bool {
		return !slices.ContainsFunc(leader.Peers(), func(p Peer) bool { return p.State != "leader" && p.State != "follower" })
	})
	b.same()
}

// TestInterruptedRestoreIsNoRollback: a leader that is cut off during a restore has a state that the next leader lacks. It
// returns to that leader's state.
func TestInterruptedRestoreIsNoRollback(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := newBed(t, func(c *Config) { c.TrailingLogs = 2 })
		b.form(3, 3)
		old := b.anyLeader()
		var saved bytes.Buffer
		if _, err := old.SnapshotSave(t.Context(), &saved); err != nil {
			t.Fatal(err)
		}
		b.commitEach(append(ticks(10), worker(10))...)
		time.Sleep(2 * snapshotCheckInterval)
		b.f.isolate(old.host, b.hosts(), true)
		_, err := old.SnapshotRestore(within(t, 2*time.Second), &saved, RestoreOptions{Merge: func(restored, live *ipam.State) (*ipam.State, error) {
			return restored.ForRestore(live, 7)
		}})
		if !errors.Is(err, ErrUnknownOutcome) || old.fsm.position().Life != 7 {
			t.Fatalf("the restore ends with %v at %+v", err, old.fsm.position())
		}
		waitFor(t, func() bool { l := b.leader(); return l != nil && l != old })
		b.commitEach(worker(11))
		time.Sleep(2 * snapshotCheckInterval)
		b.f.isolate(old.host, b.hosts(), false)
		waitIn(t, detectionTime, func() bool { return old.fsm.position().Life == 0 })
		b.same()
	})
}

// TestRequestWithoutChecksum: a leader of 17c3baa8 sends its address in the place of a checksum. Only the terms count then.
func TestRequestWithoutChecksum(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := newBed(t, nil)
		b.form(2, 1)
		leader, member := b.nodes[0], b.nodes[1]
		b.same()
		last := leader.trans.guard.stored(member.fsm.index())
		send := func(previousTerm uint64) (raft.AppendEntriesResponse, error) {
			req := raft.AppendEntriesRequest{
				RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader.id), Addr: []byte(leader.address)},
				Leader:    []byte(leader.address), //nolint:staticcheck // That release fills the deprecated field.
				Term:      last.term, PrevLogEntry: last.index, PrevLogTerm: previousTerm,
			}
			var resp raft.AppendEntriesResponse
			err := leader.trans.NetworkTransport.AppendEntries(raft.ServerID(member.id), raft.ServerAddress(member.address), &req, &resp)
			return resp, err
		}
		if resp, err := send(last.term); err != nil || !resp.Success {
			t.Errorf("the member's own entry: %+v, %v", resp, err)
		}
		b.mayDiverge.Store(true)
		if _, err := send(last.term - 1); err == nil || member.Stats().DivergedFrom != leader.id {
			t.Errorf("an entry of another term: %v, %+v", err, member.Stats())
		}
	})
}
