package raftstore

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// TestFailedSnapshotFreesSpace lets a real disk fill up at each step of a snapshot.
func TestFailedSnapshotFreesSpace(t *testing.T) {
	t.Parallel()
	page := int64(os.Getpagesize())
	for name, tt := range map[string]struct{ room, size int64 }{
		"create": {room: 0},
		"write":  {room: 8 * page, size: 20 * page},
		"close":  {room: 8 * page, size: 7 * page}, // Only the last buffer does not fit beside the metadata.
	} {
		t.Run(name, func(t *testing.T) {
			disk := newSmallDisk(t)
			cfg := testConfig(string(disk)).withDefaults()
			mustInit(t, cfg)
			f, err := openStopped(cfg)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() {
				if err := f.bolt.Close(); err != nil {
					t.Error(err)
				}
			})
			repair := disk.fill(t, tt.room)

			if err := writeSnapshot(cfg, f.snapshots, tt.size); !errors.Is(err, syscall.ENOSPC) {
				t.Fatalf("got %v, want %v", err, syscall.ENOSPC)
			}
			if free := disk.free(t); free != tt.room {
				t.Errorf("%d bytes are free, want %d", free, tt.room)
			}
			if left, err := filepath.Glob(filepath.Join(f.snapshots.dir, "*.tmp")); err != nil || len(left) > 0 {
				t.Errorf("unfinished snapshots: %v, %v", left, err)
			}

			repair()
			if err := writeSnapshot(cfg, f.snapshots, tt.size); err != nil {
				t.Fatal(err)
			}
			if newest, damaged, err := f.snapshots.examine(cfg.Dir); err != nil || newest != testSnapshotIndex || len(damaged) > 0 {
				t.Errorf("newest snapshot %d, damaged %v, %v", newest, damaged, err)
			}
		})
	}
}

const testSnapshotIndex = 50

// writeSnapshot stores a snapshot of size bytes, with the calls that hashicorp/raft makes.
func writeSnapshot(cfg Config, store *snapshotStore, size int64) error {
	_, trans := raft.NewInmemTransport(raft.ServerAddress(cfg.Address))
	sink, err := store.Create(raft.SnapshotVersionMax, testSnapshotIndex, firstTerm, cfg.soleVoter(), 1, trans)
	if err != nil {
		return err
	}
	const chunk = 64
	for range size / chunk {
		if _, err := sink.Write(make([]byte, chunk)); err != nil {
			return errors.Join(err, sink.Cancel())
		}
	}
	return sink.Close()
}

// TestInterruptedSnapshotRemoval opens a store whose process died while the library removed its third snapshot. That
// snapshot is no damage, unlike a newer one that lacks the same file.
func TestInterruptedSnapshotRemoval(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		snapshot, keptFile string
		isDamaged          bool
	}{
		"old without state":    {"1-1-1", snapshotMetaFile, false},
		"old without metadata": {"1-1-1", snapshotStateFile, false},
		"new without metadata": {"1-51-1", snapshotStateFile, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := testConfig(t.TempDir()).withDefaults()
			mustInit(t, cfg)
			dir := filepath.Join(cfg.Dir, snapshotDir, tt.snapshot)
			f, err := openStopped(cfg)
			if err != nil {
				t.Fatal(err)
			}
			for range snapshots {
				err = errors.Join(err, writeSnapshot(cfg, f.snapshots, 64))
				time.Sleep(2 * time.Millisecond) // The library names a snapshot after the millisecond.
			}
			const metadata = `{"Version":1,"ID":"1-1-1","Index":1,"Term":1}`
			err = errors.Join(err, f.bolt.Close(), os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, tt.keptFile), []byte(metadata), 0o600))
			if err != nil {
				t.Fatal(err)
			}

			if f, err = openStopped(cfg); err != nil {
				t.Fatal(err)
			}
			if err := f.bolt.Close(); err != nil {
				t.Error(err)
			}
			isSetAside := !isMissing(filepath.Join(cfg.Dir, damagedDir, tt.snapshot))
			if isSetAside != tt.isDamaged || !isMissing(dir) {
				t.Errorf("set aside: %t, want %t; still among the snapshots: %t", isSetAside, tt.isDamaged, !isMissing(dir))
			}
		})
	}
}
