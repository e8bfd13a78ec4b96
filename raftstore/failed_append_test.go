package raftstore

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/ipam"
)

// In these tests a former leader holds an entry that was never committed, and its disk is full when the new leader
// tells it to replace that entry. Once there is space again, it must reach the leader's state without a restart.

// TestFullDiskAfterTruncation removes the entry, and fails to store the entries that replace it.
func TestFullDiskAfterTruncation(t *testing.T) {
	simulate(t, func(t *testing.T) { replaceOnFullDisk(t, nil, (*member1).refuseGrowth, 5*time.Second) })
}

// TestLogFaultDuringTruncation also has writes that fail after they have changed the log.
func TestLogFaultDuringTruncation(t *testing.T) {
	t.Parallel()
	for _, fault := range logFaults {
		t.Run(fault.String(), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				replaceOnFullDisk(t, nil, func(n *member1) func() {
					n.faults.set(fault)
					return func() { n.faults.set(logFault{}) }
				}, 5*time.Second)
			})
		})
	}
}

func replaceOnFullDisk(t *testing.T, prepare func(*Config), fillDisk func(*member1) (repair func()), outage time.Duration) {
	b := newBed(t, func(c *Config) {
		c.AwaitDisk = true
		if prepare != nil {
			prepare(c)
		}
	})
	old, repair := b.failTruncation(t, fillDisk)
	time.Sleep(outage)
	if open := b.f.connectionsTo(old.host); open > 10 {
		t.Errorf("%d connections wait for the full disk", open)
	}
	repair()

	mustProposeAny(t, b, 1)
	want := b.anyLeader().fsm.index()
	waitIn(t, 2*time.Minute, func() bool { return old.fsm.index() >= want })
	b.same()
}

// TestStopDuringFailedTruncation: a node that retries a write still stops, and its store opens again.
func TestStopDuringFailedTruncation(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := newBed(t, nil)
		old, _ := b.failTruncation(t, (*member1).refuseGrowth)
		old.stop()
		old.restart()
		b.waitLeader(old)
		b.same()
	})
}

// failTruncation forms a cluster, and returns a former leader whose disk has just refused the replacement of an entry.
func (b *bed) failTruncation(t *testing.T, fillDisk func(*member1) (repair func())) (old *member1, repair func()) {
	old = b.loseEntry(t)
	// A pre-vote tells the former leader of the new term only if that is two terms ahead.
	third := b.leader()
	b.retry(func() error { return third.TransferLeader(t.Context(), "") })
	waitIn(t, time.Minute, func() bool { return b.leader() != nil && b.leader() != third })
	leader := b.leader()
	subnet := b.subnet(leader.Store, leader.id)
	for i := range 10 { // more than fits into the free pages of a log file
		var env ipam.Envelope
		for j := range 80 {
			env.Commands = append(env.Commands, bind(subnet, 2+80*i+j, fmt.Sprintf("%064d", 80*i+j)))
		}
		mustPropose(t, leader.Store, env)
	}

	// The former leader stores the new term while it still can.
	time.Sleep(10 * time.Second) // until the calls of earlier terms have timed out
	b.f.isolate(old.host, []string{third.host}, false)
	waitIn(t, time.Minute, func() bool { return old.Stats().Term == leader.Stats().Term })
	repair = fillDisk(old)
	b.f.isolate(old.host, b.hosts(), false)
	waitIn(t, time.Minute, func() bool { return old.Stats().DiskError != nil || old.faults.hasFailed() })
	return old, repair
}

// loseEntry forms a cluster, and returns its first leader. That node is cut off, its last entry will never be
// committed, and another node leads.
func (b *bed) loseEntry(t *testing.T) (old *member1) {
	b.form(3, 3)
	old = b.anyLeader()
	mustProposeAny(t, b, 100) // more than one batch
	b.same()

	b.f.kill(old.host, b.hosts())
	committed := old.Stats().LastIndex
	lost := ipam.Envelope{Commands: []ipam.Command{bind(b.subnet(old.Store, old.id), 2, "lost")}}
	if _, err := old.Propose(within(t, 5*time.Second), lost); err == nil || old.Stats().LastIndex == committed {
		t.Fatalf("the entry must be stored, and not committed: %v", err)
	}
	waitIn(t, time.Minute, func() bool { return b.leader() != nil && b.leader() != old })
	return old
}

func (f *fabric) connectionsTo(host string) (count int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for p := range f.conns {
		if p.to == host {
			count++
		}
	}
	return count
}

// TestCommitEndsWithRequest: a leader of any version may send a request that ends before a follower's uncommitted entry,
// with a commit index beyond that entry.
func TestCommitEndsWithRequest(t *testing.T) { simulate(t, testCommitEndsWithRequest) }

func testCommitEndsWithRequest(t *testing.T) {
	b := newBed(t, nil)
	old := b.loseEntry(t)
	mustProposeAny(t, b, 5)
	leader, before := b.leader().Stats(), old.Stats()
	var previous raft.Log
	if err := old.log.GetLog(before.CommitIndex, &previous); err != nil {
		t.Fatal(err)
	}

	sender := raft.NewNetworkTransport(newStreams(streamsOf{b.f.listen("sender", "sender"), b.f, "sender"}), 1, rpcTimeout, io.Discard)
	var resp raft.AppendEntriesResponse
	err := sender.AppendEntries(raft.ServerID(old.id), raft.ServerAddress(old.address), &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader.Leader), Addr: []byte(leader.LeaderAddress)},
		Term:      leader.Term, PrevLogEntry: previous.Index, PrevLogTerm: previous.Term, LeaderCommitIndex: leader.CommitIndex,
	}, &resp)
	if err := errors.Join(err, sender.Close()); err != nil || !resp.Success {
		t.Fatalf("%v, %+v", err, resp)
	}
	if got := old.Stats().CommitIndex; got != previous.Index {
		t.Errorf("the commit index is %d, but the logs are only known to match up to %d", got, previous.Index)
	}
	b.f.isolate(old.host, b.hosts(), false)
	b.same()
}

// TestAppendFailsLate: a log whose failed append has taken effect must not keep entries that Raft does not know.
func TestAppendFailsLate(t *testing.T) { simulate(t, testAppendFailsLate) }

func testAppendFailsLate(t *testing.T) {
	b := newBed(t, nil)
	b.form(3, 3)
	f := b.follower()
	f.faults.set(logFault{appends: true, takesEffect: true})
	mustProposeAny(t, b, 10)
	time.Sleep(time.Second)
	b.f.kill(f.host, b.hosts())
	f.faults.set(logFault{})
	time.Sleep(2 * termRetry)
	if stored, err := f.files.bolt.LastIndex(); err != nil || stored != f.Stats().LastIndex {
		t.Errorf("the log ends at %d (%v), but Raft's last entry is %d", stored, err, f.Stats().LastIndex)
	}
	b.f.isolate(f.host, b.hosts(), false)
	b.same()
}
