package raftstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/internal/base/atomicfile"
)

// A store of level 9 may have a write-ahead log, which holds the entries that follow the last one in bbolt. Opening the
// store moves those entries to bbolt, and deletes the file. Numbers are big-endian, and checksums are CRC-32C.
//
//	file    salt (8) frame…
//	frame   length of the entries (4) checksum of salt, offset and length (4) checksum of salt, offset and entries (4) entry…
//	entry   index (8) term (8) seconds (8) and nanoseconds (4) of AppendedAt, type (1)
//	        length of the data (4) length of the extensions (4) data extensions
//
// The file was created with walSize zeros. A frame holds one append, and was written after the fsync of the frame before
// it, so only the last frame can be torn. The writer emptied the file with a new random salt, which invalidates the
// checksums of all frames.
//
// A changed salt looks like an emptied file, and damage to the last frame looks like a torn write. Only the mark detects
// those losses.
const (
	walFile      = "raft.wal"
	walSize      = 256 << 10
	walFrameHead = 4 + 4 + 4
	walEntryHead = 8 + 8 + 8 + 4 + 1 + 4 + 4
)

// importWAL copies the entries of the write-ahead log in dir to bbolt, in one transaction. It is idempotent until the log
// changes, so call removeWAL before that. It returns ErrCorrupt if the file is damaged, or does not connect to bbolt's log.
func (s *sumStore) importWAL(dir string) error {
	path := filepath.Join(dir, walFile)
	file, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	entries, err := walEntriesAfter(file, last)
	if err != nil {
		return fmt.Errorf("%s: %w: %w", path, ErrCorrupt, err)
	}
	if len(entries) == 0 {
		return nil
	}
	// The entries already carry their checksums.
	if err := s.bolt.StoreLogs(entries); err != nil {
		return fmt.Errorf("move the entries of %s to %s: %w", path, logFile, err)
	}
	return nil
}

// removeWAL durably deletes the write-ahead log, which would otherwise bring back entries that Raft deletes later. It
// syncs dir also if the file is missing, because an earlier process may have died between the two steps.
func removeWAL(dir string) error {
	if err := os.Remove(filepath.Join(dir, walFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return atomicfile.SyncDir(dir)
}

// walEntriesAfter returns the file's entries that follow boltLast, the last index in bbolt.
func walEntriesAfter(file []byte, boltLast uint64) (entries []*raft.Log, err error) {
	batches, err := decodeWAL(file)
	if err != nil {
		return nil, err
	}
	for _, batch := range batches {
		first, next := batch[0].Index, boltLast+uint64(len(entries))+1
		if first <= boltLast {
			continue // bbolt has this batch, or the entries that replaced it after a failed append.
		}
		if first != next {
			return nil, fmt.Errorf("found entry %d, expected entry %d", first, next)
		}
		entries = append(entries, batch...)
	}
	return entries, nil
}

// walSalt distinguishes the frames of the write-ahead log from those before it was last emptied.
type walSalt [8]byte

// sum returns the checksum of a part of the frame at offset.
func (s walSalt) sum(offset int, part []byte) uint32 {
	place := binary.BigEndian.AppendUint64(s[:], uint64(offset))
	return crc32.Update(crc32.Checksum(place, castagnoli), castagnoli, part)
}

// decodeWAL returns the entries of each frame. No batch is empty. decodeWAL ignores a torn last frame, but fails if a
// valid frame follows an invalid one.
func decodeWAL(file []byte) (batches [][]*raft.Log, err error) {
	if len(file) != walSize {
		return nil, fmt.Errorf("the file has %d bytes, expected %d", len(file), walSize)
	}
	var salt walSalt
	offset := copy(salt[:], file)
	wasWritten := len(bytes.TrimRight(file, "\x00")) > 0
	if wasWritten && salt == (walSalt{}) {
		return nil, errors.New("the start of the file is zeroed")
	}
	for {
		payload, valid := frameAt(file, salt, offset)
		if !valid {
			break
		}
		batch, valid := decodeEntries(payload)
		if !valid {
			return nil, fmt.Errorf("the frame at byte %d has a malformed entry", offset)
		}
		batches = append(batches, batch)
		offset += walFrameHead + len(payload)
	}
	for later := offset + 1; later < len(file); later++ {
		if _, valid := frameAt(file, salt, later); valid {
			return nil, fmt.Errorf("the frame at byte %d is damaged", offset)
		}
	}
	return batches, nil
}

// frameAt returns the encoded entries of the frame at offset, if there is a valid frame.
func frameAt(file []byte, salt walSalt, offset int) (payload []byte, valid bool) {
	if len(file)-offset < walFrameHead {
		return nil, false
	}
	be := binary.BigEndian
	head, rest := file[offset:], file[offset+walFrameHead:]
	length := be.Uint32(head)
	if length == 0 || uint64(length) > uint64(len(rest)) || salt.sum(offset, head[:4]) != be.Uint32(head[4:]) {
		return nil, false
	}
	return rest[:length], salt.sum(offset, rest[:length]) == be.Uint32(head[8:])
}

// decodeEntries decodes a frame's entries, which share their bytes with b.
func decodeEntries(b []byte) (entries []*raft.Log, valid bool) {
	be := binary.BigEndian
	for len(b) >= walEntryHead {
		l := &raft.Log{
			Index: be.Uint64(b), Term: be.Uint64(b[8:]), Type: raft.LogType(b[28]),
			AppendedAt: time.Unix(int64(be.Uint64(b[16:])), int64(be.Uint32(b[24:]))).UTC(),
		}
		dataEnd := uint64(be.Uint32(b[29:]))
		end := dataEnd + uint64(be.Uint32(b[33:]))
		b = b[walEntryHead:]
		if end > uint64(len(b)) {
			return nil, false
		}
		l.Data, l.Extensions = b[:dataEnd:dataEnd], b[dataEnd:end:end]
		entries, b = append(entries, l), b[end:]
	}
	return entries, len(b) == 0
}
