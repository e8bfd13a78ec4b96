package raftstore

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
	bolterrors "go.etcd.io/bbolt/errors"
)

// TestFailedWriteIsReported: Raft gets the error of a write, although the store reopens its file
// and takes the next one. On a whole store a snapshot can hide an entry that the log lacks.
func TestFailedWriteIsReported(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t.TempDir())
	mustInit(t, cfg)
	f, err := openStopped(cfg.withDefaults())
	if err != nil {
		t.Fatal(err)
	}
	last, err := f.bolt.LastIndex()
	if err = errors.Join(err, f.bolt.bolt.Close()); err != nil {
		t.Fatal(err)
	}
	entry := &raft.Log{Index: last + 1, Term: 1, Type: raft.LogNoop}
	if err := f.bolt.StoreLog(entry); !errors.Is(err, bolterrors.ErrDatabaseNotOpen) {
		t.Errorf("write to a closed file: %v, want %v", err, bolterrors.ErrDatabaseNotOpen)
	}
	if err := errors.Join(f.bolt.StoreLog(entry), f.bolt.Close()); err != nil {
		t.Errorf("the next write: %v", err)
	}
}
