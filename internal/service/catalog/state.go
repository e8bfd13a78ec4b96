package catalog

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/linux/bridgepin"
	"stellar.io/stellar/ipam"
)

// fileName is the name of the state file in the data directory. The file exists only while some network has discovery
// enabled.
const fileName = "discovery.json"

// state holds the data from which the discovery sockets answer requests. Its maps are replaced, never modified.
type state struct {
	topology
	Reports map[string]map[ipam.NodeID]*report `json:"reports"` // by network and node
	Lost    lostReports                        `json:"lost,omitzero"`
	// Removed holds, by network, the removed containers that still keep their names.
	Removed map[string][]reservation `json:"removed,omitempty"`
	// Readers holds, by network, each Traefik that reads the socket.
	Readers map[string][]reader `json:"readers,omitempty"`
	// BootID identifies the boot in which the reports' Docker addresses are valid.
	BootID string `json:"bootID,omitempty"`
	// Pins holds the bridge port of each reported Docker address. A restarted agent uses it to detect addresses that
	// Docker has reassigned in the meantime.
	Pins []bridgepin.Pin `json:"pins,omitempty"`
}

// inBoot returns the state for use in the given boot. It drops the Docker addresses of an earlier boot, because Docker
// assigns them again in the order in which the containers start.
func (s state) inBoot(bootID string) state {
	if s.BootID == bootID {
		return s
	}
	next := state{topology: s.topology, Reports: map[string]map[ipam.NodeID]*report{}, Lost: s.Lost, Removed: s.Removed, Readers: s.Readers, BootID: bootID}
	for network, reports := range s.Reports {
		next.Reports[network] = map[ipam.NodeID]*report{}
		for node, r := range reports {
			if r != nil {
				next.Reports[network][node] = r.withoutDockerAddresses()
			}
		}
	}
	return next
}

// stateFile reads and writes discovery.json, which preserves the networks and their reports across restarts of the
// agent.
type stateFile struct {
	atomicfile.StateFile[state]
	attempted time.Time // the time of the latest write attempt
	err       error     // the error of the latest write attempt
}

func newStateFile(dataDir string) stateFile {
	return stateFile{StateFile: atomicfile.StateFile[state]{Path: filepath.Join(dataDir, fileName)}}
}

// load reads the state from the file. A missing file yields an empty state.
//
// If the file is unreadable or damaged, load marks all reports as lost. It leaves the bad file for flush to replace, so
// that an agent that restarts before then also detects the loss.
func (f *stateFile) load() (state, error) {
	err := f.Load()
	if err == nil {
		return f.Content, nil
	}
	f.Content = state{Lost: lostReports{All: true}}
	if _, isUnreadable := errors.AsType[*fs.PathError](err); !isUnreadable {
		err = fmt.Errorf("%s is damaged", f.Path) // The parser's error is dropped, because it could quote a secret label.
	}
	return f.Content, err
}

// save writes s to the file. Changes to s.Networks are written immediately, and other changes at most once per
// retryInterval. save returns false if the caller must retry.
func (f *stateFile) save(s state) bool {
	hadFailed := f.err != nil
	if time.Since(f.attempted) >= retryInterval || !reflect.DeepEqual(s.Networks, f.Content.Networks) {
		f.flush(s)
	}
	// If the previous write failed, return false even if this one succeeded. The caller has already published a warning
	// about the old error, and needs another round to clear it.
	return s.SameAs(f.Content) && !hadFailed
}

// flush writes the state if it has changed.
func (f *stateFile) flush(s state) {
	hasChanged := !s.SameAs(f.Content)
	f.err = f.Save(s)
	if hasChanged {
		f.attempted = time.Now()
	}
}

// SameAs ignores Position, which changes with each Raft log entry.
func (s state) SameAs(saved state) bool {
	if !s.NeedsFile() {
		return !saved.NeedsFile() && s.Lost.All == saved.Lost.All
	}
	sameReports := s.BootID == saved.BootID && reflect.DeepEqual(s.Reports, saved.Reports) && s.Lost.equal(saved.Lost)
	sameReservations := slices.Equal(s.Pins, saved.Pins) && reflect.DeepEqual(s.Removed, saved.Removed)
	sameSockets := reflect.DeepEqual(s.Networks, saved.Networks) && reflect.DeepEqual(s.Readers, saved.Readers)
	return sameReports && sameReservations && sameSockets
}

// NeedsFile reports whether some network has discovery enabled.
func (s state) NeedsFile() bool { return len(s.Networks) > 0 }
