package server

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/network/dns/zone"
)

// JournalOf returns the path of the journal that belongs to a Config.StateFile.
func JournalOf(stateFile string) string { return stateFile + ".journal" }

var errNeedSnapshot = errors.New("the journal cannot be continued")

// journal is an append-only file of the changes since the snapshot in Config.StateFile, with one journalEntry per line. The
// zero journal has no snapshot.
//
// Each entry carries the snapshot's ID and a sequence number, and is replayed only if both match. This is needed because
// earlier releases replace the snapshot without updating the journal, and because two processes write both files during an
// upgrade.
type journal struct {
	stateFile string
	id        string         // stateFile.Snapshot
	snapshot  fs.FileInfo    // the snapshot file's metadata when it was written
	settings  *zone.Settings // the settings stored in the snapshot
	entries   uint64
	size      int64
}

type journalEntry struct {
	Snapshot string `json:"snapshot"`
	zone.Update
}

// append writes an entry and syncs the file. It fails if the journal would grow larger than the snapshot. After any error,
// the caller must write a new snapshot and start a new journal.
func (j *journal) append(u zone.Update) (err error) {
	u.Seq = j.entries + 1
	line, err := json.Marshal(journalEntry{j.id, u})
	if err != nil {
		return err
	}
	line = append(line, '\n')
	if !j.snapshotInPlace() || j.size+int64(len(line)) > j.snapshot.Size() {
		return errNeedSnapshot
	}
	f, err := os.OpenFile(JournalOf(j.stateFile), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if info, err := f.Stat(); err != nil || info.Size() != j.size {
		return errNeedSnapshot
	}
	if _, err := f.Write(line); err != nil {
		return err
	}
	j.entries, j.size = u.Seq, j.size+int64(len(line))
	if err := f.Sync(); err != nil || j.entries > 1 {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(j.stateFile))
}

// snapshotInPlace reports whether the state file is unchanged since this process wrote it. During an upgrade, another
// server process may replace the file, and this journal's entries would then never be replayed.
func (j *journal) snapshotInPlace() bool {
	now, err := os.Stat(j.stateFile)
	if err != nil || j.snapshot == nil {
		return false
	}
	return os.SameFile(now, j.snapshot) && now.ModTime().Equal(j.snapshot.ModTime())
}

// replayJournal applies the journal of the given snapshot to z. It stops at the first entry that is damaged or out of order,
// so the result is always a consistent earlier version of the zone.
func replayJournal(z *zone.Zone, stateFile, snapshot string) error {
	f, err := os.Open(JournalOf(stateFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // The file is read-only.
	entries := json.NewDecoder(f)
	for seq := uint64(1); ; seq++ {
		var e journalEntry
		if entries.Decode(&e) != nil || e.Snapshot != snapshot || e.Seq != seq {
			return nil
		}
		z.Apply(e.Update)
	}
}
