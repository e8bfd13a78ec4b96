// Package backup reads and writes the file of `stellar cluster backup`: a server's identity and
// keys with a snapshot of the replicated state.
//
// The layout, with big-endian numbers:
//
//	magic (8)  version (4)  size of the manifest (4)  size of the snapshot (8)
//	manifest   JSON
//	snapshot   as `stellar raft snapshot save` writes it
//	checksum   SHA-256 of everything before it (32)
//
// The agent writes backups, and both the agent and the CLI read them. All code is in backup.go.
package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"stellar.io/stellar/ipam"
)

// Magic begins every backup file.
const Magic = "STLRSRVR"

// MaxSize is the size in bytes of the largest backup or snapshot file.
const MaxSize = 4 << 30

const (
	version     = 1
	headerSize  = len(Magic) + 4 + 4 + 8
	maxManifest = 1 << 20
)

// Errors of Read.
var (
	ErrFormat    = errors.New("not a cluster backup")
	ErrTruncated = errors.New("the backup is truncated")
	ErrChecksum  = errors.New("the backup is damaged")
	ErrVersion   = errors.New("the backup was written by a newer version of Stellar")
)

// File is the content of a backup. It holds private keys: never log it.
type File struct {
	Created time.Time `json:"created"`
	// Stale is true if the server had no leader, so the snapshot may lack committed changes.
	Stale bool `json:"stale,omitempty"`

	Node ipam.NodeID `json:"node"`
	// Former lists the node's previous IDs. A node gets a new ID when its store is damaged.
	Former []ipam.NodeID `json:"former,omitempty"`

	CACert    []byte `json:"caCert"` // PEM
	CAKey     []byte `json:"caKey"`  // PEM
	TunnelKey []byte `json:"tunnelKey,omitempty"`

	Snapshot []byte `json:"-"`
}

// Write writes the backup to w.
func (f *File) Write(w io.Writer) error {
	manifest, err := json.Marshal(f)
	if err != nil {
		return err
	}
	header := binary.BigEndian.AppendUint32([]byte(Magic), version)
	header = binary.BigEndian.AppendUint32(header, uint32(len(manifest)))
	header = binary.BigEndian.AppendUint64(header, uint64(len(f.Snapshot)))
	sum := sha256.New()
	for _, part := range [][]byte{header, manifest, f.Snapshot} {
		if _, err := io.MultiWriter(w, sum).Write(part); err != nil {
			return err
		}
	}
	_, err = w.Write(sum.Sum(nil))
	return err
}

// Read reads r to its end and verifies the checksum. It does not parse the keys or the snapshot.
func Read(r io.Reader) (*File, error) {
	// The buffer grows as data arrives, because the sizes in the header are not trusted.
	var all bytes.Buffer
	_, err := io.CopyN(&all, r, int64(headerSize))
	if !bytes.HasPrefix([]byte(Magic), all.Bytes()[:min(all.Len(), len(Magic))]) {
		return nil, ErrFormat
	}
	if err != nil {
		return nil, readError(err, all.Len())
	}
	header := all.Bytes()[len(Magic):]
	if v := binary.BigEndian.Uint32(header); v > version {
		return nil, fmt.Errorf("%w: format %d, this version reads %d", ErrVersion, v, version)
	}
	manifestSize, snapshotSize := binary.BigEndian.Uint32(header[4:]), binary.BigEndian.Uint64(header[8:])
	if manifestSize > maxManifest || snapshotSize > MaxSize {
		return nil, fmt.Errorf("%w: invalid header", ErrChecksum)
	}
	if _, err := io.CopyN(&all, r, int64(manifestSize)+int64(snapshotSize)+sha256.Size); err != nil {
		return nil, readError(err, all.Len())
	}
	if n, err := io.CopyN(io.Discard, r, 1); n > 0 {
		return nil, fmt.Errorf("%w: data after its end", ErrChecksum)
	} else if !errors.Is(err, io.EOF) {
		return nil, err
	}
	body, sum := all.Bytes()[:all.Len()-sha256.Size], all.Bytes()[all.Len()-sha256.Size:]
	if sha256.Sum256(body) != [sha256.Size]byte(sum) {
		return nil, fmt.Errorf("%w: wrong checksum", ErrChecksum)
	}
	f := &File{Snapshot: body[headerSize+int(manifestSize):]}
	if json.Unmarshal(body[headerSize:][:manifestSize], f) != nil || !f.Node.Valid() {
		return nil, fmt.Errorf("%w: invalid manifest", ErrChecksum)
	}
	return f, nil
}

func readError(err error, size int) error {
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("%w after %d bytes", ErrTruncated, size)
	}
	return err
}
