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

// journal appends the changes of hosts and records since the snapshot in Config.StateFile to a file
// beside it, one journalEntry a line. Earlier releases read and write the snapshot alone, and during
// a handover two processes write both files. So an entry counts only for the snapshot that it names,
// and only after all entries before it. The zero journal has no snapshot.
type journal struct {
	stateFile string
	id        string         // stateFile.Snapshot
	snapshot  fs.FileInfo    // as it was written
	settings  *zone.Settings // that it has
	entries   uint64
	size      int64
}

type journalEntry struct {
	Snapshot string `json:"snapshot"`
	zone.Update
}

// append adds an entry durably. After an error the journal must be replaced, with a new snapshot.
// It is never larger than that.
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

// snapshotInPlace reports whether the state file is still the journal's snapshot.
func (j *journal) snapshotInPlace() bool {
	now, err := os.Stat(j.stateFile)
	return err == nil && j.snapshot != nil && os.SameFile(now, j.snapshot) && now.ModTime().Equal(j.snapshot.ModTime())
}

// replayJournal applies the entries of a snapshot to z, up to the first that is damaged or out of
// order. The result is a zone that the server has had.
func replayJournal(z *zone.Zone, stateFile, snapshot string) error {
	f, err := os.Open(JournalOf(stateFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // only read
	entries := json.NewDecoder(f)
	for seq := uint64(1); ; seq++ {
		var e journalEntry
		if entries.Decode(&e) != nil || e.Snapshot != snapshot || e.Seq != seq {
			return nil
		}
		z.Apply(e.Update)
	}
}
