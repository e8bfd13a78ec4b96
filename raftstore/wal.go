package raftstore

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	metrics "github.com/hashicorp/go-metrics"
	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/atomicfile"
)

// walSize is the size of the write-ahead log. The file has room for about a thousand single leases, which bbolt takes
// over in a few milliseconds.
const walSize = 256 << 10

// wal is the write-ahead log, which holds the entries that follow the last one in bbolt.
//
// A commit of bbolt writes several pages and waits for two fsyncs. hashicorp/raft replicates an entry only after the
// leader has stored it, so a proposal would wait for four fsyncs in a row. An append to the write-ahead log is one write
// and one fsync. The file has a fixed size, so that fsync need not write an inode or the file system's journal.
//
// sumStore moves the entries to bbolt in a checkpoint, and then resets the file. walframe.go describes the format.
//
// The methods entry and lastIndex are safe for concurrent use. The caller serializes all others.
type wal struct {
	path string
	file *os.File // nil if the store has no write-ahead log yet
	salt walSalt
	// end is the offset of the next frame. It is 0 after the file was opened and after a failed write, when the disk's
	// content is uncertain. The file then takes no frame until it is reset.
	end int

	mu      sync.Mutex  // guards changes of entries, and concurrent reads
	entries []*raft.Log // the entries that bbolt lacks, with consecutive indexes
}

// load reads the file's entries that follow boltLast, the last index in bbolt. A missing file has no entries.
// load returns ErrCorrupt if the file is damaged before its last frame, or if its entries do not connect to bbolt's.
func (w *wal) load(boltLast uint64) (err error) {
	w.file, err = os.OpenFile(w.path, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	data, err := io.ReadAll(w.file)
	if err != nil {
		return err
	}
	batches, err := decodeWAL(data)
	if err != nil {
		return fmt.Errorf("%s: %w: %w", w.path, ErrCorrupt, err)
	}
	for _, batch := range batches {
		first, next := batch[0].Index, boltLast+uint64(len(w.entries))+1
		if first <= boltLast {
			continue // A checkpoint has moved or replaced this batch, but has not reset the file.
		}
		if first != next {
			return fmt.Errorf("%s: %w: found entry %d, expected entry %d", w.path, ErrCorrupt, first, next)
		}
		w.entries = append(w.entries, batch...)
	}
	if len(w.entries) == 0 {
		return nil
	}
	// The last frame may be only in the page cache, but Raft will acknowledge its entries. The data is written again,
	// because a failed fsync leaves its pages marked as clean.
	return w.writeAt(data, 0)
}

// append makes the entries durable. It returns false, and writes nothing, if the file must be reset first.
func (w *wal) append(entries []*raft.Log) (stored bool, err error) {
	offset := w.end
	if offset == 0 || offset+frameSize(entries) > walSize {
		return false, nil
	}
	// The metric for a write to the log has its name from raft-boltdb, and covers both files.
	defer metrics.MeasureSince([]string{"raft", "boltdb", "storeLogs"}, time.Now())
	frame := encodeFrame(w.salt, offset, entries)
	if err := w.writeAt(frame, offset); err != nil {
		w.suspend()
		return false, err
	}
	w.end += len(frame)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.entries = append(w.entries, entries...)
	return true, nil
}

// suspend makes the file refuse appends until the next reset.
func (w *wal) suspend() { w.end = 0 }

// reset durably empties the file, and creates it if it is missing. The caller has moved the entries to bbolt.
func (w *wal) reset() (err error) {
	w.suspend()
	w.mu.Lock()
	w.entries = nil
	w.mu.Unlock()
	if w.file == nil {
		if err := atomicfile.Write(w.path, make([]byte, walSize), 0o600); err != nil {
			return err
		}
		if w.file, err = os.OpenFile(w.path, os.O_RDWR, 0); err != nil {
			return err
		}
	}
	_, _ = rand.Read(w.salt[:]) // never fails
	if err := w.writeAt(w.salt[:], 0); err != nil {
		return err
	}
	w.end = len(w.salt)
	return nil
}

// writeAt writes to the file, and returns when the data is on the disk.
func (w *wal) writeAt(data []byte, offset int) error {
	if _, err := w.file.WriteAt(data, int64(offset)); err != nil {
		return err
	}
	for {
		err := unix.Fdatasync(int(w.file.Fd()))
		if !errors.Is(err, unix.EINTR) {
			return os.NewSyscallError("fdatasync", err)
		}
	}
}

// entry copies the entry at index to l, and reports whether the write-ahead log has that entry.
func (w *wal) entry(index uint64, l *raft.Log) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.entries) == 0 || index < w.entries[0].Index || index > w.entries[len(w.entries)-1].Index {
		return false
	}
	*l = *w.entries[index-w.entries[0].Index]
	return true
}

// lastIndex returns the index of the last entry, or 0 if there is none.
func (w *wal) lastIndex() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.entries) == 0 {
		return 0
	}
	return w.entries[len(w.entries)-1].Index
}

func (w *wal) close() error {
	if w.file == nil {
		return nil
	}
	return w.file.Close()
}

// The methods below join the write-ahead log and bbolt into one log. Their callers hold s.using for reading.

// lastIndex returns the index of the log's last entry. The write-ahead log is read first, so that a concurrent
// checkpoint cannot hide an entry.
func (s *sumStore) lastIndex() (uint64, error) {
	walLast := s.wal.lastIndex()
	boltLast, err := s.bolt.LastIndex()
	return max(walLast, boltLast), err
}

// appendEntries makes the entries durable, in the write-ahead log if possible. The caller holds s.changing.
func (s *sumStore) appendEntries(entries []*raft.Log) error {
	last, err := s.lastIndex()
	if err != nil {
		return err
	}
	// The log's first entry, and the entries behind a snapshot's gap, go to bbolt.
	if last > 0 && continues(last, entries) {
		stored, err := s.wal.append(entries)
		if stored {
			return nil
		}
		if err != nil {
			s.log.Warn("cannot append to the write-ahead log, will write to the raft database", "error", err)
		}
	}
	if err := s.bolt.StoreLogs(slices.Concat(s.wal.entries, entries)); err != nil {
		return err
	}
	if err := s.wal.reset(); err != nil {
		// The entries are durable, and load skips the file's frames. The next append tries the reset again.
		s.log.Debug("cannot reset the write-ahead log", "error", err)
	}
	return nil
}

// continues reports whether the entries have the consecutive indexes after last.
func continues(last uint64, entries []*raft.Log) bool {
	for i, l := range entries {
		if l.Index != last+1+uint64(i) {
			return false
		}
	}
	return true
}

// checkpoint moves all entries to bbolt, and durably empties the write-ahead log. The caller holds s.changing.
func (s *sumStore) checkpoint() error {
	if s.wal.file == nil {
		return nil
	}
	if len(s.wal.entries) > 0 {
		if err := s.bolt.StoreLogs(s.wal.entries); err != nil {
			return err
		}
	}
	return s.wal.reset()
}
