package server

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"

	"stellar.io/stellar/internal/network/dns/zone"
)

// JournalOf returns the path of the journal that belongs to a Config.StateFile. Earlier releases appended the zone's
// changes to that file. The server reads the journal at its start, and deletes it with the first save.
func JournalOf(stateFile string) string { return stateFile + ".journal" }

// journalEntry is one line of a journal. It applies only if Snapshot equals the state file's, and Seq is the line's number.
type journalEntry struct {
	Snapshot string `json:"snapshot"`
	zone.Update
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
