package dockernet

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"stellar.io/stellar/internal/base/atomicfile"
)

// DisconnectionFile lists the Docker networks that the user has disconnected. Like ConnectionFile, it is kept when the
// node leaves the cluster.
const DisconnectionFile = "docker-disconnections.json"

// maxDisconnections limits the length of DisconnectionFile. The oldest names are dropped first.
const maxDisconnections = 1024

// connectionStore persists the connections. It is safe for concurrent use, and reading never blocks.
//
// The store also remembers which networks were disconnected. The cluster's copy of the connections may be outdated, for
// example after a disconnection without a leader, and must not bring those networks back.
type connectionStore struct {
	path         string
	saving       sync.Mutex                  // serializes calls of update
	current      atomic.Pointer[connections] // the map is replaced, never modified
	disconnected atomic.Pointer[[]string]    // oldest first; nil if DisconnectionFile is damaged
}

// load reads the files. A damaged file is treated as empty and reported in the error.
func (s *connectionStore) load() error {
	all, err := readOptional[connections](s.path)
	s.current.Store(&all)
	disconnected, disconnectedErr := readOptional[[]string](s.disconnectionPath())
	if disconnectedErr == nil {
		s.disconnected.Store(&disconnected)
	}
	return errors.Join(err, disconnectedErr)
}

func (s *connectionStore) disconnectionPath() string {
	return filepath.Join(filepath.Dir(s.path), DisconnectionFile)
}

// all returns the current connections. The caller must not modify the map.
func (s *connectionStore) all() connections { return *s.current.Load() }

// mayBeDisconnected reports whether the user has disconnected a Docker network, and has not connected it again. If
// DisconnectionFile is damaged, the result is true for every network.
func (s *connectionStore) mayBeDisconnected(name string) bool {
	disconnected := s.disconnected.Load()
	return disconnected == nil || slices.Contains(*disconnected, name)
}

// update applies change to a copy of the connections, and saves the copy if it differs. A connection that change deletes
// is remembered as disconnected.
func (s *connectionStore) update(change func(connections)) error {
	s.saving.Lock()
	defer s.saving.Unlock()
	before, all := s.all(), connections{}
	maps.Copy(all, before)
	change(all)
	for name, c := range all {
		previous, existed := before[name]
		c.EthNames = previous.EthNames || !existed
		all[name] = c
	}
	if maps.Equal(all, before) {
		return nil
	}
	// Save the disconnections first. After a crash between the two writes, the connection still exists and overrules them.
	if err := s.saveDisconnected(slices.Sorted(maps.Keys(before)), all); err != nil {
		return err
	}
	if err := atomicfile.WriteJSON(s.path, all); err != nil {
		return fmt.Errorf("save the list of connected Docker networks: %w", err)
	}
	s.current.Store(&all)
	return nil
}

// markDisconnected remembers each named network as disconnected, unless the network has a connection.
func (s *connectionStore) markDisconnected(names []string) error {
	s.saving.Lock()
	defer s.saving.Unlock()
	return s.saveDisconnected(names, s.all())
}

// saveDisconnected adds names to DisconnectionFile, and removes the networks that are connected. The caller holds s.saving.
func (s *connectionStore) saveDisconnected(names []string, connected connections) error {
	var before []string
	if saved := s.disconnected.Load(); saved != nil {
		before = *saved
	}
	after := []string{}
	for _, name := range slices.Concat(before, names) {
		if _, isConnected := connected[name]; !isConnected && !slices.Contains(after, name) {
			after = append(after, name)
		}
	}
	after = after[max(0, len(after)-maxDisconnections):]
	if slices.Equal(after, before) {
		return nil
	}
	if err := atomicfile.WriteJSON(s.disconnectionPath(), after); err != nil {
		return fmt.Errorf("save the list of disconnected Docker networks: %w", err)
	}
	s.disconnected.Store(&after)
	return nil
}
