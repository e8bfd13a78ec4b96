package server

import (
	"context"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"io/fs"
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
	// Snapshot ties a journal to this file; see JournalOf. It is only read.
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
		if err := s.Save(); err != nil {
			s.log.Warn("cannot save DNS names: after a restart the server must wait for the agent", "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-s.urgent:
		case <-time.After(keepPause):
			if s.cfg.Kept != nil && len(s.dirty) == 0 {
				s.cfg.Kept()
			}
		}
	}
}

// Save writes the whole zone. It does nothing until the server has received its settings. Save creates the state file's
// directory, but relies on the agent to create that directory's parent.
func (s *Server) Save() error {
	if s.cfg.StateFile == "" || !s.settings.Load().Listen.IsValid() {
		return nil
	}
	s.saveMu.Lock()
	defer s.saveMu.Unlock()
	state := stateFile{Update: s.zone.All(), Monitor: s.monitor.Save()}
	state.Settings = s.settings.Load()
	if err := os.Mkdir(filepath.Dir(s.cfg.StateFile), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	f, err := atomicfile.Create(s.cfg.StateFile)
	if err != nil {
		return err
	}
	defer f.Discard()
	// Unlike json.Marshal, MarshalWrite does not hold the whole text in memory.
	if err := jsonv2.MarshalWrite(f, state, json.DefaultOptionsV1()); err != nil {
		return err
	}
	if err := f.Commit(); err != nil {
		return err
	}
	if err := os.Remove(JournalOf(s.cfg.StateFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// load restores the zone from the state file and any journal, and returns the peer monitor's saved state. If the state file is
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
