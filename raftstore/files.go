package raftstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"stellar.io/stellar/internal/base/atomicfile"
)

// files are the open files of a store.
type files struct {
	bolt      *sumStore
	log       *logStore
	snapshots *snapshotStore
}

// openFiles opens the files in dir, and makes them when create is set.
func openFiles(cfg Config, dir string, create bool) (f files, err error) {
	// bbolt maps the file: damaged pages show as panics and faults.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %s: %v", ErrCorrupt, logFile, p)
			if f.bolt != nil {
				err = errors.Join(err, f.bolt.Close())
			}
		}
	}()
	if f.bolt, err = openBolt(cfg, dir, create); err != nil {
		return f, err
	}
	f.log = &logStore{LogStore: f.bolt, busy: &f.bolt.busy, log: cfg.Logger}
	f.bolt.isOnlyVoter = f.log.isOnlyVoter
	inner, err := raft.NewFileSnapshotStoreWithLogger(dir, snapshots, newHCLog(cfg.Logger))
	f.snapshots = &snapshotStore{SnapshotStore: inner, dir: filepath.Join(dir, snapshotDir)}
	if err == nil {
		err = os.Chmod(filepath.Join(dir, snapshotDir), 0o700)
	} else if strings.HasSuffix(err.Error(), syscall.ENOSPC.Error()) { // the library tries a write, and keeps only the text
		err = fmt.Errorf("%s: %w", snapshotDir, syscall.ENOSPC)
	}
	switch {
	case err != nil:
	case create:
		f.bolt.mark, err = createMark(dir)
	default:
		err = openOld(cfg, f, dir)
	}
	if err != nil {
		return f, errors.Join(err, f.bolt.Close())
	}
	return f, nil
}

// openBolt opens the file of the log and the stable values.
func openBolt(cfg Config, dir string, create bool) (*sumStore, error) {
	path := filepath.Join(dir, logFile)
	if !create && !cfg.Verified {
		err := checkBolt(path, cfg.LockTimeout)
		if errors.Is(err, fs.ErrNotExist) {
			err = fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		if err != nil {
			return nil, err
		}
	}
	open := func() (*raftboltdb.BoltStore, error) { return newBolt(cfg, path) }
	bolt, err := open()
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, fmt.Errorf("%s: %w", path, ErrLocked)
	case errors.Is(err, bolterrors.ErrInvalid), errors.Is(err, bolterrors.ErrChecksum), errors.Is(err, bolterrors.ErrVersionMismatch):
		return nil, fmt.Errorf("%s: %w: %w", path, ErrCorrupt, err)
	case err != nil:
		return nil, err
	}
	return &sumStore{open: open, bolt: bolt, log: cfg.Logger}, nil
}

func newBolt(cfg Config, path string) (*raftboltdb.BoltStore, error) {
	return raftboltdb.New(raftboltdb.Options{
		Path: path,
		BoltOptions: &bbolt.Options{
			Timeout:        cfg.LockTimeout, // 0 would wait for ever
			NoFreelistSync: true,            // the free list is not written with each commit
			FreelistType:   bbolt.FreelistMapType,
		},
		MsgpackUseNewTimeFormat: true,
	})
}

// openOld checks the files of a store that was there, and migrates its write-ahead log. A corrupt store keeps that file.
func openOld(cfg Config, f files, dir string) error {
	id, err := readIdentity(dir)
	if err != nil {
		return err
	}
	if f.bolt.mark, err = openMark(dir); err != nil {
		return err
	}
	if err := f.bolt.importWAL(dir); err != nil {
		return err
	}
	if !cfg.Verified {
		if err := verifyFiles(cfg, f, dir, id); err != nil {
			return err
		}
	}
	if err := f.bolt.verifyMark(); err != nil {
		return err
	}
	return removeWAL(dir)
}

// verifyFiles checks that snapshots and log are whole, and that they connect. The log
// may be empty where a snapshot, or the leader of a node that joins, has the rest. A
// damaged snapshot does not matter when an older one and the log, or the log alone,
// hold all of it: it is set aside.
func verifyFiles(cfg Config, f files, dir string, id identity) error {
	if err := f.snapshots.finishRemoval(); err != nil {
		return err
	}
	base, damaged, err := f.snapshots.examine(dir)
	if err != nil {
		return err
	}
	mayBeEmpty := len(damaged) == 0 && (base > 0 || id.Joined)
	if err := verifyLog(f.bolt, base, mayBeEmpty); err != nil {
		if len(damaged) > 0 {
			err = fmt.Errorf("%w (snapshot %s cannot be read either)", err, damaged[0])
		}
		return err
	}
	for _, name := range damaged {
		cfg.Logger.Error("a damaged snapshot was set aside; the log still has its entries", "snapshot", name)
		if err := setAside(dir, name); err != nil {
			return err
		}
	}
	return nil
}

// verifyLog reads every entry, so that damage shows before Raft runs on it. The log is
// short (Config.TrailingLogs). Up to the snapshot entries may be missing: a restored
// snapshot leaves a hole before it. Behind it none may.
func verifyLog(b raft.LogStore, snapshot uint64, mayBeEmpty bool) error {
	first, err := b.FirstIndex()
	if err != nil {
		return err
	}
	last, err := b.LastIndex()
	if err != nil {
		return err
	}
	if first == 0 || last < first {
		if mayBeEmpty {
			return nil
		}
		return fmt.Errorf("%w: empty log", ErrCorrupt)
	}
	if first > snapshot+1 {
		return fmt.Errorf("%w: the log begins at %d, the snapshot ends at %d", ErrCorrupt, first, snapshot)
	}
	term := uint64(1)
	for i := first; i <= last; i++ {
		var l raft.Log
		err := b.GetLog(i, &l)
		if errors.Is(err, raft.ErrLogNotFound) && i <= snapshot {
			i = snapshot
			continue
		}
		if errors.Is(err, raft.ErrLogNotFound) {
			return fmt.Errorf("%w: entry %d: %w", ErrCorrupt, i, err)
		}
		if err != nil {
			return err // GetLog has named the damage.
		}
		if l.Index != i || l.Term < term {
			return fmt.Errorf("%w: entry %d of term %d is in the place of %d", ErrCorrupt, l.Index, l.Term, i)
		}
		term = l.Term
		if err := verifyEntry(&l); err != nil {
			return err
		}
	}
	return nil
}

// verifyEntry checks what can be checked of one entry. It may panic.
func verifyEntry(l *raft.Log) error {
	switch l.Type {
	case raft.LogCommand:
		return checkEntry(l)
	case raft.LogConfiguration:
		raft.DecodeConfiguration(l.Data) // panics when it is damaged
	case raft.LogNoop, raft.LogBarrier:
		if len(l.Data) > 0 || len(l.Extensions) > 0 {
			return fmt.Errorf("%w: entry %d has data and no command", ErrCorrupt, l.Index)
		}
	default:
		return fmt.Errorf("%w: entry %d is of type %d", ErrCorrupt, l.Index, l.Type)
	}
	return nil
}

// sweep removes the temporary files and unfinished snapshots that a crash has left. The caller
// holds the store's lock.
func sweep(dir string) error {
	err := errors.Join(atomicfile.Sweep(dir), atomicfile.Sweep(filepath.Join(dir, backupDir)))
	for _, pattern := range []string{
		filepath.Join(snapshotDir, "*.tmp"),
		// The temporary files of older releases.
		identityFile + ".new", stateFile + ".new", filepath.Join(backupDir, ".new-*"),
	} {
		left, _ := filepath.Glob(filepath.Join(dir, pattern)) // the pattern is right
		for _, path := range left {
			err = errors.Join(err, os.RemoveAll(path))
		}
	}
	return err
}

// logSize returns the size of the log's file, 0 if it cannot be told.
func logSize(dir string) int64 {
	st, err := os.Stat(filepath.Join(dir, logFile))
	if err != nil {
		return 0
	}
	return st.Size()
}
