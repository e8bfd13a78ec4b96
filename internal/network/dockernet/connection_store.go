package dockernet

import (
	"fmt"
	"maps"
	"sync"
	"sync/atomic"

	"stellar.io/stellar/internal/base/atomicfile"
)

// connectionStore persists the connections. It is safe for concurrent use, and reading never blocks.
type connectionStore struct {
	path    string
	saving  sync.Mutex                  // serializes calls of update
	current atomic.Pointer[connections] // the map is replaced, never modified
}

// load reads the file. A damaged file is treated as empty and reported in the error.
func (s *connectionStore) load() error {
	all, err := readOptional[connections](s.path)
	s.current.Store(&all)
	return err
}

// all returns the current connections. The caller must not modify the map.
func (s *connectionStore) all() connections { return *s.current.Load() }

// update applies change to a copy of the connections, and saves the copy if it differs.
func (s *connectionStore) update(change func(connections)) error {
	s.saving.Lock()
	defer s.saving.Unlock()
	all := connections{}
	maps.Copy(all, s.all())
	change(all)
	if maps.Equal(all, s.all()) {
		return nil
	}
	if err := atomicfile.WriteJSON(s.path, all); err != nil {
		return fmt.Errorf("save the list of connected Docker networks: %w", err)
	}
	s.current.Store(&all)
	return nil
}
