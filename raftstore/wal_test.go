package raftstore

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/ipam"
)

// The agent of this released store was killed, so its last entries are only in the write-ahead log.
const (
	walRelease   = "17c3baa8"
	walLastIndex = 89
)

// walBed is a copy of the store of walRelease.
type walBed struct {
	t   *testing.T
	cfg Config
}

func newWALBed(t *testing.T, parent string) *walBed {
	t.Helper()
	return &walBed{t: t, cfg: copyReleased(t, walRelease, parent).withDefaults()}
}

func (b *walBed) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *walBed) path(name string) string { return filepath.Join(b.cfg.Dir, name) }

// released returns a file as the release has left it.
func (b *walBed) released(name string) []byte { return readReleased(b.t, walRelease, "raft/"+name) }

func (b *walBed) replace(name string, data []byte) {
	b.t.Helper()
	b.must(os.WriteFile(b.path(name), data, 0o600))
}

// loseMark replaces the mark by one that knows no entry. The release did not sync that file.
func (b *walBed) loseMark() {
	b.t.Helper()
	mark, err := createMark(b.cfg.Dir)
	b.must(err)
	b.must(mark.close())
}

// open opens and closes the store, and returns its last index.
func (b *walBed) open() (last uint64, err error) {
	f, err := openFiles(b.cfg, b.cfg.Dir, false)
	if err != nil {
		return 0, err
	}
	last, err = f.bolt.LastIndex()
	return last, errors.Join(err, f.bolt.Close())
}

func (b *walBed) wantState(st *ipam.State) {
	b.t.Helper()
	want := strings.TrimSpace(string(readReleased(b.t, walRelease, "state.sha256")))
	if sum := st.Hash(); hex.EncodeToString(sum[:]) != want {
		b.t.Errorf("the state at index %d has the hash %x, want %s", st.Index(), sum, want)
	}
}

// migrate opens the store once, which must delete the write-ahead log.
func (b *walBed) migrate() {
	b.t.Helper()
	_, err := b.open()
	b.must(err)
	if !isMissing(b.path(walFile)) {
		b.t.Errorf("%s is still there", walFile)
	}
}

// TestWALMigration opens the store in each state that an interrupted migration can leave.
func TestWALMigration(t *testing.T) {
	t.Parallel()
	afterCommit := func(b *walBed) {
		b.migrate()
		b.replace(walFile, b.released(walFile))
	}
	for name, interrupt := range map[string]func(*walBed){
		"not begun":                   func(*walBed) {},
		"not begun, after power loss": (*walBed).loseMark,
		"torn commit": func(b *walBed) {
			afterCommit(b)
			forgetLast(b.t, b.path(logFile))
		},
		"before the mark is raised": func(b *walBed) {
			afterCommit(b)
			b.loseMark()
		},
		"before the file is deleted": afterCommit,
	} {
		t.Run(name, func(t *testing.T) {
			b := newWALBed(t, t.TempDir())
			interrupt(b)
			b.migrate()
			st, err := StoppedState(b.cfg)
			b.must(err)
			b.wantState(st)
		})
	}
}

// TestWALMigrationRaisesMark checks that the loss of the moved entries is noticed, although the release's mark was behind.
func TestWALMigrationRaisesMark(t *testing.T) {
	t.Parallel()
	b := newWALBed(t, t.TempDir())
	b.loseMark()
	b.migrate()
	forgetLast(t, b.path(logFile))
	if last, err := b.open(); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the log ends at %d (%v), want %v", last, err, ErrCorrupt)
	}
}

// TestWALMigrationOnFullDisk checks that a store without room for the migration keeps its write-ahead log, shows all of
// its entries, and migrates without a restart once there is room.
func TestWALMigrationOnFullDisk(t *testing.T) { simulate(t, testWALMigrationOnFullDisk) }

func testWALMigrationOnFullDisk(t *testing.T) {
	disk := newSmallDisk(t)
	b := newWALBed(t, string(disk))
	repair := disk.fill(t, 0)
	if _, err := Open(b.cfg); !errors.Is(err, syscall.ENOSPC) || errors.Is(err, ErrCorrupt) {
		t.Fatalf("Open without AwaitDisk: got %v, want %v", err, syscall.ENOSPC)
	}

	b.cfg.AwaitDisk = true
	s, err := Open(b.cfg)
	b.must(err)
	ctx, cancel := context.WithCancel(t.Context())
	r := &running{Store: s, cancel: cancel, done: make(chan error, 1)}
	go func() { r.done <- s.Run(ctx) }()
	defer r.mustStop(t)
	time.Sleep(5 * termRetry)
	if err := s.Stats().DiskError; !errors.Is(err, syscall.ENOSPC) || isMissing(b.path(walFile)) {
		t.Errorf("on the full disk, the error is %v, and %s is missing: %t", err, walFile, isMissing(b.path(walFile)))
	}
	s.View(b.wantState)

	repair()
	b.must(s.WaitLeader(within(t, time.Minute)))
	s.View(b.wantState)
	if !isMissing(b.path(walFile)) {
		t.Errorf("%s is still there", walFile)
	}
}

// walFrames returns the offset of each frame, followed by the end of the last frame.
func walFrames(file []byte) []int {
	salt := walSalt(file)
	offsets := []int{len(salt)}
	for {
		end := offsets[len(offsets)-1]
		payload, valid := frameAt(file, salt, end)
		if !valid {
			return offsets
		}
		offsets = append(offsets, end+walFrameHead+len(payload))
	}
}

// TestWALDamage checks that damage is reported, and that the damaged file stays.
func TestWALDamage(t *testing.T) {
	t.Parallel()
	const block = 4096
	good := readReleased(t, walRelease, "raft/"+walFile)
	frames := walFrames(good)
	lastFrame, end := frames[len(frames)-2], frames[len(frames)-1]
	flipped := func(at int) []byte {
		bad := bytes.Clone(good)
		bad[at] ^= 1
		return bad
	}
	zeroed := func(at int) []byte {
		bad := bytes.Clone(good)
		clear(bad[at/block*block:][:block])
		return bad
	}
	for _, tt := range []struct {
		name      string
		file      []byte
		needsMark bool // without the mark, the damage looks like a torn write or an emptied file
	}{
		{"flipped bit in the first frame's length", flipped(frames[0] + 3), false},
		{"flipped bit before the last frame", flipped(lastFrame - 1), false},
		{"zeroed first block", zeroed(0), false},
		{"zeroed block in the middle", zeroed(end / 2), false},
		{"truncation", good[:lastFrame], false},
		{"flipped bit in the salt", flipped(0), true},
		{"flipped bit in the last frame", flipped(end - 1), true},
		{"zeroed last block", zeroed(end - 1), true},
		{"only zeros", make([]byte, walSize), true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := newWALBed(t, t.TempDir())
			b.replace(walFile, tt.file)
			if !tt.needsMark {
				b.loseMark()
			}
			for range 2 {
				if last, err := b.open(); !errors.Is(err, ErrCorrupt) {
					t.Fatalf("the log ends at %d (%v), want %v", last, err, ErrCorrupt)
				}
			}
			if kept, err := os.ReadFile(b.path(walFile)); !bytes.Equal(kept, tt.file) {
				t.Errorf("the damaged file has changed: %v", err)
			}
		})
	}
	t.Run("a torn last frame is no damage", func(t *testing.T) {
		b := newWALBed(t, t.TempDir())
		b.replace(walFile, flipped(end-1))
		b.loseMark()
		if last, err := b.open(); err != nil || last != walLastIndex-1 {
			t.Errorf("the log ends at %d (%v), want %d", last, err, walLastIndex-1)
		}
	})
}

// TestWALMustConnect checks that a gap between bbolt and the write-ahead log is reported.
func TestWALMustConnect(t *testing.T) {
	t.Parallel()
	b := newWALBed(t, t.TempDir())
	b.loseMark()
	bolt, err := newBolt(b.cfg, b.path(logFile))
	b.must(err)
	last, err := bolt.LastIndex()
	b.must(err)
	b.must(errors.Join(bolt.DeleteRange(last, last), bolt.Close()))
	if _, err := b.open(); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), walFile) {
		t.Errorf("got %v, want %v for %s", err, ErrCorrupt, walFile)
	}
}
