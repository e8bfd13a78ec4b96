package raftstore

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/hashicorp/raft"
)

// This is the format of the write-ahead log. Numbers are big-endian, and checksums are CRC-32C.
//
//	file    salt (8) frame…
//	frame   length of the entries (4) checksum of salt, offset and length (4) checksum of salt, offset and entries (4) entry…
//	entry   index (8) term (8) seconds (8) and nanoseconds (4) of AppendedAt, type (1)
//	        length of the data (4) length of the extensions (4) data extensions
//
// A frame holds one append, and is written only after the fsync of the frame before it. So only the last frame can be
// torn. A reset writes a new random salt, which invalidates the checksums of all frames in the file.
//
// Damage to the salt or to the last frame looks like a reset or a torn write. The mark file detects that loss.
const (
	walFrameHead = 4 + 4 + 4
	walEntryHead = 8 + 8 + 8 + 4 + 1 + 4 + 4
)

// walSalt distinguishes the frames of the write-ahead log from those before its last reset.
type walSalt [8]byte

// sum returns the checksum of a part of the frame at offset.
func (s walSalt) sum(offset int, part []byte) uint32 {
	place := binary.BigEndian.AppendUint64(s[:], uint64(offset))
	return crc32.Update(crc32.Checksum(place, castagnoli), castagnoli, part)
}

// frameSize returns the size of the frame that holds the entries.
func frameSize(entries []*raft.Log) int {
	size := walFrameHead
	for _, l := range entries {
		size += walEntryHead + len(l.Data) + len(l.Extensions)
	}
	return size
}

// encodeFrame returns the frame that holds the entries at offset.
func encodeFrame(salt walSalt, offset int, entries []*raft.Log) []byte {
	be := binary.BigEndian
	b := make([]byte, walFrameHead, frameSize(entries))
	for _, l := range entries {
		b = be.AppendUint64(b, l.Index)
		b = be.AppendUint64(b, l.Term)
		b = be.AppendUint64(b, uint64(l.AppendedAt.Unix()))
		b = be.AppendUint32(b, uint32(l.AppendedAt.Nanosecond()))
		b = append(b, byte(l.Type))
		b = be.AppendUint32(b, uint32(len(l.Data)))
		b = be.AppendUint32(b, uint32(len(l.Extensions)))
		b = append(b, l.Data...)
		b = append(b, l.Extensions...)
	}
	be.PutUint32(b, uint32(len(b)-walFrameHead))
	be.PutUint32(b[4:], salt.sum(offset, b[:4]))
	be.PutUint32(b[8:], salt.sum(offset, b[walFrameHead:]))
	return b
}

// decodeWAL returns the entries of each frame. No batch is empty. decodeWAL ignores a torn last frame, but fails if a
// valid frame follows an invalid one.
func decodeWAL(file []byte) (batches [][]*raft.Log, err error) {
	var salt walSalt
	offset := copy(salt[:], file)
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
