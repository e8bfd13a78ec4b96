package holder

import (
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/journal"
)

// readOnlyFS opens no file for writing while it is set.
type readOnlyFS struct {
	journal.OS
	atomic.Bool
}

func (d *readOnlyFS) OpenAppend(path string) (journal.File, error) {
	if d.Load() {
		return nil, syscall.EROFS
	}
	return d.OS.OpenAppend(path)
}

func (d *readOnlyFS) Create(path string) (journal.File, error) {
	if d.Load() {
		return nil, syscall.EROFS
	}
	return d.OS.Create(path)
}

// TestAdoptsUnwritable: the holder serves the leases of journal and kernel, binds nothing new, and writes
// what it has adopted once it can.
func TestAdoptsUnwritable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, newFakeStore(t, 24))
		stored := n.mustBind("stored", "")
		n.stop()
		disk, cfg := &readOnlyFS{}, n.config()
		disk.Store(true)
		cfg.FS = disk
		h, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		live := Live{stored.Addr.Next(), owner("live")}
		if err := h.Adopt(t.Context(), []Live{live}); err != nil {
			t.Fatal(err)
		}
		n.Holder = h
		if len(h.All()) != 2 || n.mustBind("stored", "").Addr != stored.Addr || !Unwritable(n.bindErr("new", "")) {
			t.Errorf("leases %v", h.All())
		}
		disk.Store(false)
		if _, err := h.Round(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := h.Close(); err != nil {
			t.Fatal(err)
		}
		j, found, err := journal.Open(filepath.Join(n.dir, "journal"), journal.Options{Header: journal.Header{Node: cfg.Node, Cluster: h.cfg.Cluster}})
		if err != nil {
			t.Fatal(err)
		}
		var written bool
		for _, r := range found.Records {
			written = written || r.Op == journal.OpBind && r.Owner == live.Owner && r.Addr == live.Addr
		}
		if err := j.Close(); err != nil || !written {
			t.Errorf("%v; the journal has %+v", err, found.Records)
		}
	})
}

// TestMarksWithoutJournal checks that the replica learns of a container's start and stop while the journal cannot be
// written. Other nodes resolve a container's name only while its lease is marked as attached.
func TestMarksWithoutJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, newFakeStore(t, 24))
		web := n.mustBind("web", "")
		n.restart()
		n.disk.broken.Store(true)
		for _, want := range []ipam.LeaseState{ipam.Attached, ipam.Bound} {
			n.Attached(web.Owner, want == ipam.Attached)
			time.Sleep(time.Second)
			if got := n.store.leases()[web.Addr].State; got != want {
				t.Errorf("the replica's lease is %s, want %s", got, want)
			}
		}
	})
}
