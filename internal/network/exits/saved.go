package exits

import (
	"errors"
	"net/netip"
	"reflect"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/linux/exitlock"
	"stellar.io/stellar/internal/linux/exitroute"
)

// File is the name of the Keeper's state file in the data directory. The file appears with the first exit that concerns
// the node. It stays afterwards, so that an outdated replica cannot bring a removed exit back.
const File = "exits.json"

// saved is all that the Keeper needs to restore the locks without the cluster's state and without dockerd.
type saved struct {
	Position replica.Position `json:"position"`
	Plan
	// The remaining fields are set only while the plan has networks.
	MTU     int            `json:"mtu,omitempty"`  // of the path to the exit node
	IPv6    []netip.Prefix `json:"ipv6,omitempty"` // the cluster's previous and current IPv6 prefix
	Bridges bridgeOwners   `json:"bridges,omitempty"`
	Shared  []string       `json:"shared,omitempty"` // see exitroute.Spec.SharedBridges
	Locks   exitroute.Spec `json:"locks,omitzero"`   // the last result, for RestoreLocks

	ExitAddresses exitAddresses `json:"exitAddresses,omitzero"`
}

// RestoreLocks writes the locks that a state file records, for an agent that cannot start. It needs neither the
// configuration nor the node's identity, and does nothing if no network has an exit. namespace is as in Config.
func RestoreLocks(file string, namespace int) error {
	f := stateFile{Path: file}
	if err := f.Load(); err != nil || !f.Content.Locks.Active {
		return err
	}
	lock := exitlock.New(namespace)
	defer lock.Close()
	host, err := lock.Observe()
	return errors.Join(err, lock.Apply(f.Content.Locks, host))
}

// SavedNetworks returns the networks with an exit that a state file records. It returns none if the file is missing.
func SavedNetworks(file string) ([]Network, error) {
	f := stateFile{Path: file}
	err := f.Load()
	return f.Content.Networks, err
}

// stateFile reads and writes File.
type stateFile = atomicfile.StateFile[saved]

// SameAs ignores Position, which changes with each Raft log entry.
func (s saved) SameAs(other saved) bool {
	s.Position = other.Position
	return reflect.DeepEqual(s, other)
}

// NeedsFile is always true, because File stays after the last exit is removed.
func (saved) NeedsFile() bool { return true }
