package raftstore

import (
	"errors"
	"testing"
	"testing/synctest"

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

// TestFailedConfigurationWrite: a leader whose disk has refused a change of the configuration can change it later.
func TestFailedConfigurationWrite(t *testing.T) { simulate(t, testFailedConfigurationWrite) }

func testFailedConfigurationWrite(t *testing.T) {
	b := newBed(t, nil)
	b.form(1, 1)
	l := b.anyLeader()
	synctest.Wait()
	if err := l.files.bolt.bolt.Close(); err != nil { // the next write fails, and reopens the file
		t.Fatal(err)
	}
	if err := l.AddServer(t.Context(), l.id, "10.0.1.1:9640"); err != nil {
		t.Fatal(err)
	}
	b.waitLeader(l)
	shown := servers(l.raft)
	if err := l.AddServer(t.Context(), idOf(1), "10.0.0.2:9640"); err != nil {
		t.Errorf("the next change: %v", err)
	}

	l.stop()
	l.restart()
	b.waitLeader(l)
	if stored := servers(l.raft); stored[0] != shown[0] {
		t.Errorf("the leader used the configuration %v, but its log has %v", shown, stored)
	}
}
