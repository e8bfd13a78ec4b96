package raftstore

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/failpoint"
)

// These are the library's names for the files that hold a snapshot's state and its metadata.
const snapshotStateFile, snapshotMetaFile = "state.bin", "meta.json"

// snapshotSink is a snapshot in progress that gives its space back if it fails. After a failed write, the library's
// sink may keep its directory, and always keeps its state file open. So removing that file would free no space.
type snapshotSink struct {
	raft.SnapshotSink
	store *snapshotStore
	at    snapshotAt
	state *os.File // a second descriptor of the state file; nil after Close or Cancel
}

// newSnapshotSink wraps the library's sink, and cancels that sink if it returns an error.
func newSnapshotSink(inner raft.SnapshotSink, store *snapshotStore, at snapshotAt) (*snapshotSink, error) {
	s := &snapshotSink{SnapshotSink: inner, store: store, at: at}
	state, err := os.OpenFile(filepath.Join(s.tempDir(), snapshotStateFile), os.O_WRONLY, 0)
	if err != nil {
		return nil, errors.Join(err, inner.Cancel(), os.RemoveAll(s.tempDir()))
	}
	s.state = state
	return s, nil
}

func (s *snapshotSink) dir() string     { return filepath.Join(s.store.dir, s.ID()) }
func (s *snapshotSink) tempDir() string { return s.dir() + ".tmp" }

// Close implements raft.SnapshotSink. The names come first: the library renames the
// directory, and removes from the log what the snapshot holds once this has returned.
func (s *snapshotSink) Close() error {
	if s.state == nil {
		return nil
	}
	if err := atomicfile.SyncDir(s.tempDir()); err != nil {
		return errors.Join(err, s.Cancel())
	}
	if err := s.SnapshotSink.Close(); err != nil {
		return errors.Join(err, s.discard())
	}
	failpoint.Hit(failpoint.SnapshotNamed)
	s.store.remember(s.at)
	return s.closeState()
}

// Cancel implements raft.SnapshotSink.
func (s *snapshotSink) Cancel() error {
	if s.state == nil {
		return nil
	}
	return errors.Join(s.SnapshotSink.Cancel(), s.discard())
}

// discard frees the space of a failed snapshot. A snapshot that has its final name is complete, and stays.
func (s *snapshotSink) discard() error {
	if !isMissing(s.dir()) {
		return s.closeState()
	}
	return errors.Join(s.state.Truncate(0), s.closeState(), os.RemoveAll(s.tempDir()))
}

func (s *snapshotSink) closeState() error {
	err := s.state.Close()
	s.state = nil
	return err
}
