package raftstore

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/internal/testx/need"
)

// logFault says which writes to a log fail. The zero value is no fault.
type logFault struct {
	appends, deletions bool
	// takesEffect makes a failed write change the log nevertheless, as it does when only its last fsync fails.
	takesEffect bool
}

var logFaults = []logFault{
	{appends: true},
	{appends: true, takesEffect: true},
	{deletions: true},
	{deletions: true, takesEffect: true},
}

func (f logFault) String() string {
	name := "deletions fail"
	if f.appends {
		name = "appends fail"
	}
	if f.takesEffect {
		name += " late"
	}
	return name
}

// faultyLog is a real log whose writes fail on request.
type faultyLog struct {
	raft.LogStore

	mu       sync.Mutex // guards the block
	fault    logFault
	failures int
}

func (l *faultyLog) set(fault logFault) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fault = fault
}

func (l *faultyLog) hasFailed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failures > 0
}

func (l *faultyLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

func (l *faultyLog) StoreLogs(entries []*raft.Log) error {
	return l.write(func(f logFault) bool { return f.appends }, func() error { return l.LogStore.StoreLogs(entries) })
}

func (l *faultyLog) DeleteRange(low, high uint64) error {
	return l.write(func(f logFault) bool { return f.deletions }, func() error { return l.LogStore.DeleteRange(low, high) })
}

func (l *faultyLog) write(fails func(logFault) bool, write func() error) error {
	l.mu.Lock()
	fault := l.fault
	if fails(fault) {
		l.failures++
	}
	l.mu.Unlock()
	switch {
	case !fails(fault):
		return write()
	case fault.takesEffect:
		return errors.Join(write(), syscall.EIO)
	}
	return syscall.ENOSPC
}

// smallDisk is the directory of a real file system that a test can fill.
type smallDisk string

func newSmallDisk(t *testing.T) smallDisk {
	t.Helper()
	need.Root(t)
	dir := t.TempDir()
	if err := syscall.Mount("stellar-test", dir, "tmpfs", 0, "size=8m,mode=0700"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return smallDisk(dir)
}

// free returns the number of free bytes.
func (d smallDisk) free(t *testing.T) int64 {
	t.Helper()
	var stat syscall.Statfs_t
	if err := syscall.Statfs(string(d), &stat); err != nil {
		t.Fatal(err)
	}
	return int64(stat.Bavail) * stat.Bsize
}

// fill uses up all space but room bytes, until repair is called.
func (d smallDisk) fill(t *testing.T, room int64) (repair func()) {
	t.Helper()
	path := filepath.Join(string(d), "filler")
	if err := os.WriteFile(path, make([]byte, d.free(t)-room), 0o600); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
}
