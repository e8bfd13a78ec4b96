package raftstore

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// walBed is an open log, and a model of the entries that the log has acknowledged.
type walBed struct {
	t     *testing.T
	cfg   Config
	log   *sumStore
	model []*raft.Log
	term  uint64
}

func newWALBed(t *testing.T) *walBed {
	t.Helper()
	b := &walBed{t: t, cfg: testConfig(t.TempDir()).withDefaults(), term: 2}
	mustInit(t, b.cfg)
	b.cfg.Verified = true // No snapshot covers the entries that these tests delete.
	b.log = b.mustOpen(b.cfg.Dir)
	t.Cleanup(func() { b.must(b.log.Close()) })
	b.must(b.log.DeleteRange(1, firstIndex))
	b.append(1, 1, 10) // The log's first entry goes to bbolt.
	return b
}

func (b *walBed) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *walBed) mustOpen(dir string) *sumStore {
	b.t.Helper()
	f, err := openFiles(b.cfg, dir, false)
	b.must(err)
	return f.bolt
}

func (b *walBed) last() uint64 { return b.model[len(b.model)-1].Index }

// append stores count entries with size bytes each, beginning at the index first.
func (b *walBed) append(first uint64, count, size int) {
	b.t.Helper()
	var batch []*raft.Log
	for i := range uint64(count) {
		l := newEntry(bytes.Repeat([]byte{byte(first + i)}, size))
		l.Index, l.Term = first+i, b.term
		if l.Index%2 == 0 {
			l.AppendedAt = time.Now()
		}
		batch = append(batch, &l)
	}
	b.must(b.log.StoreLogs(batch))
	b.model = append(b.model, batch...)
}

// truncate deletes the last count entries, as a follower does for a new leader.
func (b *walBed) truncate(count int) {
	b.t.Helper()
	keep := len(b.model) - count
	b.must(b.log.DeleteRange(b.model[keep].Index, b.last()))
	b.model, b.term = b.model[:keep], b.term+1
}

// crash returns a copy of the files, as a killed process leaves them.
func (b *walBed) crash() (dir string) {
	b.t.Helper()
	dir = b.t.TempDir()
	b.must(copyForPeek(b.cfg.Dir, dir))
	return dir
}

// wantModel fails the test unless the log has exactly the model's entries.
func (b *walBed) wantModel(log *sumStore) {
	b.t.Helper()
	first, errFirst := log.FirstIndex()
	last, errLast := log.LastIndex()
	b.must(errors.Join(errFirst, errLast))
	if first != b.model[0].Index || last != b.last() {
		b.t.Fatalf("the log has the entries %d to %d, want %d to %d", first, last, b.model[0].Index, b.last())
	}
	for _, want := range b.model {
		var got raft.Log
		b.must(log.GetLog(want.Index, &got))
		if logSum(&got) != logSum(want) {
			b.t.Fatalf("entry %d is of term %d and has %d bytes, want %d and %d", want.Index, got.Term, len(got.Data), want.Term, len(want.Data))
		}
	}
}

func (b *walBed) wantModelIn(dir string) {
	b.t.Helper()
	log := b.mustOpen(dir)
	b.wantModel(log)
	b.must(log.Close())
}

func (b *walBed) read(name string) []byte {
	b.t.Helper()
	data, err := os.ReadFile(filepath.Join(b.cfg.Dir, name))
	b.must(err)
	return data
}

func (b *walBed) replace(dir, name string, data []byte) {
	b.t.Helper()
	b.must(os.WriteFile(filepath.Join(dir, name), data, 0o600))
}

// TestWALRandomOperations kills the process after each change of the log.
func TestWALRandomOperations(t *testing.T) {
	t.Parallel()
	b, rng := newWALBed(t), rand.New(rand.NewPCG(1, 2))
	for range 100 {
		switch choice := rng.IntN(12); {
		case choice == 0:
			b.append(b.last()+1, 1, walSize/3)
		case choice == 1: // after a snapshot from the leader
			b.append(b.last()+10, 2, 100)
		case choice == 2 && len(b.model) > 1:
			b.truncate(1 + rng.IntN(min(5, len(b.model)-1)))
		case choice == 3 && len(b.model) > 1: // a compaction
			drop := 1 + rng.IntN(len(b.model)-1)
			b.must(b.log.DeleteRange(b.model[0].Index, b.model[drop-1].Index))
			b.model = b.model[drop:]
		case choice == 4: // a restart after a crash
			dir := b.crash()
			b.must(b.log.Close())
			b.cfg.Dir, b.log = dir, b.mustOpen(dir)
		default:
			b.append(b.last()+1, 1+rng.IntN(3), rng.IntN(200))
		}
		b.wantModel(b.log)
		b.wantModelIn(b.crash())
	}
}

// TestWALSparesBolt checks that appends leave bbolt's file alone until the write-ahead log is full, and that a store
// needs no write-ahead log after Close.
func TestWALSparesBolt(t *testing.T) {
	t.Parallel()
	b := newWALBed(t)
	before := b.read(logFile)
	for range 3 {
		b.append(b.last()+1, 1, walSize/4)
	}
	if !bytes.Equal(b.read(logFile), before) {
		t.Error("an append has written to bbolt")
	}
	b.append(b.last()+1, 1, walSize/4)
	b.append(b.last()+1, 1, 100)
	if size := len(b.read(walFile)); size != walSize || len(b.log.wal.entries) != 1 {
		t.Errorf("after a checkpoint and an append, the file has %d bytes and %d entries", size, len(b.log.wal.entries))
	}
	b.must(b.log.Close())
	b.must(os.Remove(filepath.Join(b.cfg.Dir, walFile)))
	b.log = b.mustOpen(b.cfg.Dir)
	b.wantModel(b.log)
}

// TestWALInterruptedCheckpoint has a crash between bbolt's commit and the reset of the write-ahead log. The last frame
// is that of a failed append, which a shorter append has replaced.
func TestWALInterruptedCheckpoint(t *testing.T) {
	t.Parallel()
	b := newWALBed(t)
	b.append(2, 2, 100)
	failed := []*raft.Log{{Index: 4, Term: b.term}, {Index: 5, Term: b.term}}
	b.must(b.log.wal.writeAt(encodeFrame(b.log.wal.salt, b.log.wal.end, failed), b.log.wal.end))
	b.log.wal.suspend()
	stale := b.read(walFile)
	b.term++
	b.append(4, 1, 100)
	dir := b.crash()
	b.replace(dir, walFile, stale)
	b.wantModelIn(dir)
}

// TestWALFailedWrite checks that bbolt takes the entries that the write-ahead log refuses.
func TestWALFailedWrite(t *testing.T) {
	t.Parallel()
	b := newWALBed(t)
	b.append(2, 2, 100)
	writable := b.log.wal.file
	readOnly, err := os.Open(writable.Name())
	b.must(err)
	b.log.wal.file = readOnly
	b.append(4, 1, 100)
	b.append(5, 1, 100)
	b.wantModelIn(b.crash())
	if err := b.log.DeleteRange(3, 5); err == nil {
		t.Error("entries were deleted although the write-ahead log would bring them back")
	}
	b.log.wal.file = writable
	b.must(readOnly.Close())
	b.truncate(3)
	b.wantModelIn(b.crash())
}

// TestWALDamage checks that only an append that was never acknowledged may be missing.
func TestWALDamage(t *testing.T) {
	t.Parallel()
	b := newWALBed(t)
	olderBolt := b.read(logFile)
	b.append(2, 1, walSize) // a checkpoint
	earlyMark := b.read(markFile)
	b.append(3, 1, 20)
	lastFrame := b.log.wal.end
	b.append(4, 1, 20)
	good, dir := b.read(walFile), b.crash()
	wantCorrupt := func(what string, at int) {
		t.Helper()
		if _, err := openFiles(b.cfg, dir, false); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("%s at byte %d: got %v, want %v", what, at, err, ErrCorrupt)
		}
	}
	flip := func(at int) {
		bad := bytes.Clone(good)
		bad[at] ^= 1
		b.replace(dir, walFile, bad)
	}
	for at := 0; at < b.log.wal.end; at += 3 {
		flip(at)
		wantCorrupt("a flipped bit", at)
	}
	b.replace(dir, walFile, good[:lastFrame])
	wantCorrupt("a truncation", lastFrame)
	b.must(os.Remove(filepath.Join(dir, walFile)))
	wantCorrupt("a missing file", 0)

	// After a loss of power, the mark may not know the last entries.
	b.replace(dir, markFile, earlyMark)
	flip(lastFrame - 1)
	wantCorrupt("a flipped bit before the last frame", lastFrame-1)
	flip(b.log.wal.end - 1)
	b.model = b.model[:3]
	b.wantModelIn(dir)
	b.replace(dir, logFile, olderBolt)
	b.must(os.Remove(filepath.Join(dir, markFile)))
	mark, err := createMark(dir, marked{})
	b.must(err)
	b.must(mark.close())
	wantCorrupt("a gap before the first frame", 0)
}
