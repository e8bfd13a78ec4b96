package main

import (
	"cmp"
	"io"
	"os"

	"stellar.io/stellar/api"
	"stellar.io/stellar/raftstore"
)

// keepNewerFile returns an error if a snapshot or backup from a replica that has not caught up would replace a file with
// a later state of the same cluster. The operator may need that file for the recovery.
func (a *app) keepNewerFile(path string, replacement api.SnapshotInfo) error {
	if a.replicaState() != api.ReplicaNotCaughtUp {
		return nil
	}
	existing, ok := readSavedState(path)
	order := cmp.Or(cmp.Compare(existing.Generation, replacement.Generation), cmp.Compare(existing.Index, replacement.Index))
	if !ok || existing.Cluster != replacement.Cluster || order <= 0 {
		return nil
	}
	return api.Errorf(api.CodeNoLeader, "%s stays as it is, because it has a later state than this node: %s", path, notCaughtUpText).
		WithHint("to save this node's state too, give another file name")
}

// readSavedState describes the snapshot in a snapshot file or a backup. It returns false if the file has no readable one.
func readSavedState(path string) (info raftstore.SnapshotInfo, ok bool) {
	if stat, err := os.Stat(path); err != nil || !stat.Mode().IsRegular() {
		return info, false
	}
	f, err := os.Open(path)
	if err != nil {
		return info, false
	}
	defer func() { _ = f.Close() }() // The file is only read.
	var snapshot io.Reader
	if snapshot, err = snapshotIn(f); err == nil {
		info, err = raftstore.SnapshotInspect(snapshot)
	}
	return info, err == nil
}
