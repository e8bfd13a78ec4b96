package journal

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestProbeOfFullDisk(t *testing.T) {
	t.Parallel()
	var failing string
	disk := &countingFS{failAt: func(op string) error {
		if op == failing {
			return syscall.ENOSPC
		}
		return nil
	}}
	dir := t.TempDir()
	j, _ := mustOpen(t, filepath.Join(dir, "journal"), Options{FS: disk})
	defer j.Close()
	for _, tt := range []struct {
		failing string
		want    error
	}{{"", nil}, {"create", syscall.ENOSPC}, {"write", syscall.ENOSPC}, {"", nil}} {
		failing = tt.failing
		if err := j.Probe(t.Context()); !errors.Is(err, tt.want) {
			t.Errorf("with a failing %q, Probe returns %v, want %v", tt.failing, err, tt.want)
		}
		if files, err := os.ReadDir(dir); err != nil || len(files) != 1 {
			t.Errorf("with a failing %q, the directory has %v: %v", tt.failing, files, err)
		}
	}
	mustAppend(t, j, bindRecord(1)) // A failed probe does not make the journal fail.

	failing = "sync"
	if err := j.Append(t.Context(), bindRecord(2)); !errors.Is(err, ErrFailed) {
		t.Fatalf("Append returns %v", err)
	}
	if err := j.Probe(t.Context()); !errors.Is(err, ErrFailed) {
		t.Errorf("Probe of a failed journal returns %v", err)
	}
}

func TestProbeOfHangingDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		disk := &countingFS{}
		j, _ := mustOpen(t, filepath.Join(t.TempDir(), "journal"), Options{FS: disk})
		defer j.Close()
		healed := make(chan struct{})
		disk.failAt = func(string) error {
			<-healed
			return nil
		}
		for range 2 { // The second probe waits for the first.
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if err := j.Probe(ctx); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("Probe returns %v", err)
			}
			cancel()
		}
		close(healed)
		if err := j.Probe(t.Context()); err != nil {
			t.Errorf("Probe of the healed disk returns %v", err)
		}
	})
}
