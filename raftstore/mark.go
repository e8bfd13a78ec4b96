package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"stellar.io/stellar/internal/base/atomicfile"
)

// marked is how far a store has come. What is found in it must not be less.
type marked struct {
	seq  uint64 // of the mark's writes
	last uint64 // index of the last entry
	term uint64 // the present term
	vote uint64 // the term of the last vote
}

// mark is the file that stores marked. It is written after each commit of bbolt, so it never says more than there is.
// Without the mark, a meta page that is damaged after its commit would look like a commit that a power cut has interrupted.
//
// The mark is synced, except after an append whose entries need another voter's disk too. A third fsync would cost a
// cluster a quarter of its throughput. The two slots are a page apart and are written in turn, so one is always whole.
//
//	slot   magic (8) sequence (8) last (8) term (8) vote (8) crc of all of these (4)
type mark struct {
	mu   sync.Mutex // guards the block
	file *os.File
	now  marked
}

const (
	markFile  = "mark"
	markMagic = "STLRMARK"
	markSize  = 8 + 4*8 + 4
	markSlot  = 4096
)

func (m marked) encode() []byte {
	b := append(make([]byte, 0, markSize), markMagic...)
	for _, v := range []uint64{m.seq, m.last, m.term, m.vote} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func decodeMark(b []byte) (m marked, ok bool) {
	n := markSize - 4
	if len(b) < markSize || string(b[:8]) != markMagic || crc32.Checksum(b[:n], castagnoli) != binary.BigEndian.Uint32(b[n:]) {
		return m, false
	}
	return marked{
		seq: binary.BigEndian.Uint64(b[8:]), last: binary.BigEndian.Uint64(b[16:]),
		term: binary.BigEndian.Uint64(b[24:]), vote: binary.BigEndian.Uint64(b[32:]),
	}, true
}

// createMark makes the file, durably, in place of any that is there. Both slots have
// their place on the disk from then on: a full one does not matter to them.
func createMark(dir string) (*mark, error) {
	f, err := os.OpenFile(filepath.Join(dir, markFile), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	k := &mark{file: f}
	for range 2 {
		if err := k.reached(0, false); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	if err := errors.Join(f.Sync(), atomicfile.SyncDir(dir)); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return k, nil
}

// openMark reads the file. It returns ErrCorrupt when neither slot is whole.
func openMark(dir string) (*mark, error) {
	path := filepath.Join(dir, markFile)
	f, err := os.OpenFile(path, os.O_RDWR, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if err != nil {
		return nil, err
	}
	k := &mark{file: f}
	found := false
	for slot := range int64(2) {
		var b [markSize]byte
		if _, err := f.ReadAt(b[:], slot*markSlot); err != nil && !errors.Is(err, io.EOF) {
			return nil, errors.Join(err, f.Close())
		}
		if m, ok := decodeMark(b[:]); ok && (!found || m.seq > k.now.seq) {
			k.now, found = m, true
		}
	}
	if !found {
		return nil, errors.Join(fmt.Errorf("%s: %w: both slots are damaged", path, ErrCorrupt), f.Close())
	}
	return k, nil
}

// change writes the result of fn into the older slot, and syncs the file if durable is set.
func (k *mark) change(durable bool, fn func(*marked)) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	m := k.now
	fn(&m)
	m.seq++
	_, err := k.file.WriteAt(m.encode(), int64(m.seq%2)*markSlot)
	if err == nil && durable {
		err = k.file.Sync()
	}
	if err == nil {
		k.now = m
	}
	return err
}

func (k *mark) reached(last uint64, durable bool) error {
	return k.change(durable, func(m *marked) { m.last = last })
}

func (k *mark) termIs(term uint64) error { return k.change(true, func(m *marked) { m.term = term }) }
func (k *mark) voteIs(term uint64) error { return k.change(true, func(m *marked) { m.vote = term }) }

// lower records that the log may end at last from now on.
func (k *mark) lower(last uint64) error {
	return k.change(true, func(m *marked) { m.last = min(m.last, last) })
}

func (k *mark) get() marked {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.now
}

func (k *mark) close() error { return k.file.Close() }

// stable returns a number of the stable store, 0 when it has none.
func (s *sumStore) stable(key string) (uint64, error) {
	v, err := s.GetUint64([]byte(key))
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return 0, nil
	}
	return v, err
}

// verifyMark compares the mark with what there is: the log must not be shorter, the
// terms must not be lower. It then raises the mark, which a crash may have left behind.
func (s *sumStore) verifyMark() error {
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	term, err := s.stable(keyCurrentTerm)
	if err != nil {
		return err
	}
	vote, err := s.stable(keyLastVoteTerm)
	if err != nil {
		return err
	}
	if _, err := s.Get([]byte(keyLastVoteCand)); err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return err
	}
	m := s.mark.get()
	if last < m.last || term < m.term || vote < m.vote {
		return fmt.Errorf("%w: the log ends at index %d, term %d, vote term %d, but had reached %d, %d, %d",
			ErrCorrupt, last, term, vote, m.last, m.term, m.vote)
	}
	return s.mark.change(true, func(m *marked) { m.last, m.term, m.vote = last, term, vote })
}
