package server

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"time"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// keepPause is how long changes are batched before the zone is saved. If the server crashes in between, the agent sends the
// lost changes again.
const keepPause = 2 * time.Second

// stateFile is the content of Config.StateFile.
type stateFile struct {
	zone.Update
	// Snapshot is a random ID that ties journal entries to this file. Earlier releases do not write it.
	Snapshot string        `json:"snapshot,omitempty"`
	Monitor  monitor.Saved `json:"monitor"`
	// Silent is where earlier releases saved the list of dead machines. It is still read, but the list is now saved
	// only in Monitor.Dead, so that an older server cannot load it after a downgrade. An older server probes the
	// agent's port, which a machine behind NAT never answers. It would therefore consider such a machine dead forever.
	Silent []ipam.NodeID `json:"silent,omitempty"`
}

// keep saves the zone whenever it changes, until ctx ends.
func (s *Server) keep(ctx context.Context) {
	for chans.Wait(ctx, s.dirty) {
		if !s.AppendChanges() {
			if err := s.Save(); err != nil {
				s.log.Warn("cannot save DNS names: after a restart the server must wait for the agent", "err", err)
			}
			if s.cfg.Kept != nil {
				s.cfg.Kept()
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-s.urgent:
		case <-time.After(keepPause):
		}
	}
}

// AppendChanges writes the zone's changes to the journal. It returns false if the caller must call Save instead.
func (s *Server) AppendChanges() bool {
	s.saveMu.Lock()
	defer s.saveMu.Unlock()
	u, ok := s.zone.TakeUnsaved()
	if ok = ok && s.journal.settings == s.settings.Load() && s.journal.append(u) == nil; !ok { // Save will report any disk error.
		s.journal = journal{}
	}
	return ok
}

// Save writes the whole zone and starts an empty journal. It does nothing until the server has received its settings. Save
// creates the state file's directory, but relies on the agent to create that directory's parent.
func (s *Server) Save() error {
	if s.cfg.StateFile == "" || !s.settings.Load().Listen.IsValid() {
		return nil
	}
	s.saveMu.Lock()
	defer s.saveMu.Unlock()
	s.journal = journal{}
	snapshot := s.zone.SnapshotToSave()
	head := stateFile{Update: snapshot.WithoutHosts(), Snapshot: rand.Text(), Monitor: s.monitor.Save()}
	head.Settings = s.settings.Load()
	if err := os.Mkdir(filepath.Dir(s.cfg.StateFile), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	f, err := atomicfile.Create(s.cfg.StateFile)
	if err != nil {
		return err
	}
	defer f.Discard()
	if err := encodeState(f, head, snapshot.Hosts()); err != nil {
		return err
	}
	written, err := f.Stat()
	if err != nil {
		return err
	}
	if err := f.Commit(); err != nil {
		return err
	}
	if err := os.Remove(JournalOf(s.cfg.StateFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.journal = journal{stateFile: s.cfg.StateFile, id: head.Snapshot, snapshot: written, settings: head.Settings}
	return nil
}

// encodeState writes head and hosts as a single JSON object. head.Hosts must be empty. The hosts are encoded one at a time
// to save memory.
func encodeState(to io.Writer, head stateFile, hosts iter.Seq[zone.Host]) error {
	data, err := json.Marshal(head)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(to) // Flush returns the errors of all writes
	_, _ = w.Write(data[:len(data)-len("}")])
	_, _ = w.WriteString(`,"hosts":[`)
	out, separator := json.NewEncoder(w), ""
	var h zone.Host // Reuse one variable, because it escapes to the heap.
	for h = range hosts {
		_, _ = w.WriteString(separator)
		if err := out.Encode(&h); err != nil {
			return err
		}
		separator = ","
	}
	_, _ = w.WriteString("]}")
	return w.Flush()
}

// load restores the zone from the snapshot and its journal, and returns the peer monitor's saved state. If the snapshot is
// damaged, load returns an error and leaves the zone empty.
func (s *Server) load() (none monitor.Saved, _ error) {
	if s.cfg.StateFile == "" {
		return none, nil
	}
	var u stateFile
	err := atomicfile.ReadJSON(s.cfg.StateFile, &u)
	if errors.Is(err, fs.ErrNotExist) {
		return none, nil
	}
	if err != nil {
		return none, err
	}
	s.set(u.Settings)
	s.zone.Apply(u.Update)
	u.Monitor.Dead = append(u.Monitor.Dead, u.Silent...)
	return u.Monitor, replayJournal(s.zone, s.cfg.StateFile, u.Snapshot)
}
