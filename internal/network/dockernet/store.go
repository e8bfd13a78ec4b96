package dockernet

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"sync/atomic"

	"stellar.io/stellar/internal/base/atomicfile"
)

// The names of this package's files in the data directory. The files describe Docker's state, so they are kept when the
// node leaves the cluster.
const (
	RecordFile     = "docker-networks.json"
	ConversionFile = "docker-conversion.json" // exists only during a conversion
	ConnectionFile = "docker-connections.json"
)

// store persists the network records and any unfinished conversion. Only one goroutine may write to the store, but any
// goroutine may call store.records.
type store struct {
	dir     string
	current atomic.Pointer[records] // the map is replaced, never modified
}

// load reads RecordFile and ConversionFile, and returns the unfinished conversion, if any. A damaged file is treated as
// empty and reported in the error.
func (s *store) load() (*conversion, error) {
	all, recordErr := readOptional[records](filepath.Join(s.dir, RecordFile))
	s.current.Store(&all)
	unfinished, err := readOptional[*conversion](filepath.Join(s.dir, ConversionFile))
	return unfinished, errors.Join(recordErr, err)
}

func readOptional[T any](path string) (T, error) {
	var content, none T
	switch err := atomicfile.ReadJSON(path, &content); {
	case errors.Is(err, fs.ErrNotExist):
		return none, nil
	case err != nil:
		return none, err
	}
	return content, nil
}

// records returns the current records. The caller must not modify the map.
func (s *store) records() records { return *s.current.Load() }

// update applies change to a copy of the records, and saves the copy if it differs.
func (s *store) update(change func(records)) error {
	all := records{}
	maps.Copy(all, s.records())
	change(all)
	if maps.EqualFunc(all, s.records(), func(a, b record) bool { return reflect.DeepEqual(a, b) }) {
		return nil
	}
	if err := atomicfile.WriteJSON(filepath.Join(s.dir, RecordFile), all); err != nil {
		return fmt.Errorf("save the settings of Docker's networks: %w", err)
	}
	s.current.Store(&all)
	return nil
}

func (s *store) saveConversion(c *conversion) error {
	if err := atomicfile.WriteJSON(filepath.Join(s.dir, ConversionFile), c); err != nil {
		return fmt.Errorf("save the conversion of Docker's networks: %w", err)
	}
	return nil
}

// removeConversion deletes the conversion file and syncs the directory. If the file reappeared after a power failure,
// the agent would start containers that the user has since stopped.
func (s *store) removeConversion() error {
	if err := os.Remove(filepath.Join(s.dir, ConversionFile)); err != nil {
		return err
	}
	return atomicfile.SyncDir(s.dir)
}
