package raftstore

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"stellar.io/stellar/ipam"
)

// refuseWrites makes every write to the node's Raft log fail until repair is called. The log stays readable.
func (n *member1) refuseWrites() (repair func()) {
	return n.reopenLog(&bbolt.Options{ReadOnly: true})
}

// refuseGrowth keeps the node's log file from growing until repair is called. As on a full disk, writes that fit into
// the file's free pages still succeed.
func (n *member1) refuseGrowth() (repair func()) {
	return n.reopenLog(&bbolt.Options{MaxSize: 1, NoFreelistSync: true})
}

// reopenLog makes the node use its log file with the given options until repair is called.
func (n *member1) reopenLog(options *bbolt.Options) (repair func()) {
	store, path := n.files.bolt, filepath.Join(n.cfg.Dir, logFile)
	reopenWith := func(open func() (*raftboltdb.BoltStore, error)) {
		synctest.Wait()
		store.using.Lock()
		store.open = open
		store.using.Unlock()
		store.reopen()
	}
	openWritable := store.open
	reopenWith(func() (*raftboltdb.BoltStore, error) {
		return raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: options, MsgpackUseNewTimeFormat: true})
	})
	return func() { reopenWith(openWritable) }
}

// TestDiskFillsAfterStart checks that a server still sees the cluster's changes and the results of its own proposals
// when its log stops accepting writes after Raft has caught up. That also happens after a start on a full disk, because
// the log file has free pages for the first entries.
func TestDiskFillsAfterStart(t *testing.T) { simulate(t, testDiskFillsAfterStart) }

func testDiskFillsAfterStart(t *testing.T) {
	b := newBed(t, func(c *Config) { c.AwaitDisk = true })
	b.form(3, 3)
	b.mu.Lock()
	for _, n := range b.nodes { // for Config.AddressOf
		b.moved[n.id] = n.address
	}
	b.mu.Unlock()
	time.Sleep(5 * time.Second)
	f := b.follower()
	repair := f.refuseWrites()

	env := tickEnvelope()
	env.Request = ipam.RequestID{Node: f.id, Seq: 1}
	if _, err := f.Propose(within(t, 5*time.Second), env); err != nil {
		t.Errorf("Propose: %v", err)
	}
	if f.Stats().DiskError == nil {
		t.Error("no write has failed")
	}
	if _, err := b.leader().Propose(t.Context(), tickEnvelope()); err != nil {
		t.Fatal(err)
	}
	want := b.leader().fsm.index()
	time.Sleep(2 * refetchInterval)
	f.View(func(s *ipam.State) {
		if s.Index() < want {
			t.Errorf("View shows index %d, want %d", s.Index(), want)
		}
	})

	repair()
	waitIn(t, time.Minute, func() bool { return f.fsm.index() >= want && f.Stats().Ahead == 0 })
	b.same()
}
