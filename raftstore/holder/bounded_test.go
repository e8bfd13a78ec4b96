//go:build !race

package holder

import (
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/raftstore"
)

// This test writes thousands of leases, which is too slow with the race detector.

// However many containers come and go, the files stay small: the log, which is cut when
// it is large, its file, whose pages are used again, and the journal.
func TestBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testBounded)
}

func testBounded(t *testing.T) {
	const (
		rounds, batch      = 300, 20 // Some 2.5 MB are written to each file.
		logBytes           = 32 << 10
		maxLog, maxJournal = 2 << 20, 800 << 10
	)
	dir := t.TempDir()
	store := runStore(t, raftstore.Config{Dir: filepath.Join(dir, "raft"), NodeID: testNode, LogBytes: logBytes, SnapshotInterval: 50 * time.Millisecond})
	h := runHolder(t, Config{JournalPath: filepath.Join(dir, "journal"), Store: store, CoolDown: time.Millisecond})
	var log, journal int64
	var made, entries uint64
	for range rounds {
		var wg sync.WaitGroup
		for i := range uint64(batch) {
			o := owner(fmt.Sprintf("%064d", made+i))
			wg.Go(func() {
				if _, err := h.Bind(t.Context(), BindRequest{Owner: o}); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		for _, active := range h.All() {
			wg.Go(func() {
				if err := h.Release(t.Context(), active.Owner); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if t.Failed() {
			t.FailNow()
		}
		made += batch
		time.Sleep(100 * time.Millisecond) // for the cool-down, a snapshot and a compaction
		st := store.Stats()
		size, _ := h.JournalSize()
		log, journal, entries = max(log, st.LogBytes), max(journal, size), st.LastIndex
	}
	if err := h.Check(); err != nil {
		t.Error(err)
	}
	t.Logf("%d leases in %d entries: the log's file had %d KiB, the journal %d KiB at most", made, entries, log>>10, journal>>10)
	if log > maxLog || journal > maxJournal {
		t.Errorf("the log's file has %d bytes, the journal %d", log, journal)
	}
	if st := store.Stats(); st.SnapshotIndex == 0 {
		t.Error("no snapshot was taken")
	}
}
