package raftstore

import (
	"context"
	"fmt"
	"io"

	"stellar.io/stellar/ipam"
)

// ReadSnapshot returns the state in a snapshot file. It returns the same errors as SnapshotInspect.
func ReadSnapshot(r io.Reader) (*ipam.State, SnapshotInfo, error) { return readBackup(r) }

// RecoverFromSnapshot creates a new store from a snapshot's state and term, with this node as the only voter. Like
// Init, it creates the store atomically, and returns ErrExists if a store already exists. Use Recover for an existing
// store.
func RecoverFromSnapshot(ctx context.Context, cfg Config, st *ipam.State, term uint64, opts RecoverOptions) error {
	cfg = cfg.withDefaults()
	err := cfg.Validate()
	if err == nil {
		st, err = execute(st, nil, opts.Merge, opts.Adjust, st.Index()+1)
	}
	if err == nil {
		err = initAt(ctx, cfg, func(dir string) error { return makeRecovered(cfg, dir, st, max(term, firstTerm)) })
	}
	if err != nil {
		return fmt.Errorf("make a store from the snapshot: %w", err)
	}
	return nil
}

// makeRecovered creates a store in the empty directory dir, with st as its snapshot.
func makeRecovered(cfg Config, dir string, st *ipam.State, term uint64) error {
	return writeStore(cfg, dir, identity{Format: format, Node: cfg.NodeID}, func(f files) error {
		if err := f.bolt.SetUint64([]byte(keyCurrentTerm), term); err != nil {
			return err
		}
		return recordRecovery(cfg, f, st, Survivor{LastTerm: term})
	})
}
