package main

import (
	"errors"
	"os"
	"strconv"

	"stellar.io/stellar/internal/base/atomicfile"
)

// createForUser is like atomicfile.Create, for an output file such as a backup. Under sudo, it makes the invoking user
// the owner, so that this user can read the file.
func (a *app) createForUser(path string) (*atomicfile.File, error) {
	f, err := atomicfile.Create(path)
	uid, noUID := strconv.Atoi(a.getenv("SUDO_UID"))
	gid, noGID := strconv.Atoi(a.getenv("SUDO_GID"))
	if errors.Join(err, noUID, noGID) == nil && os.Geteuid() == 0 {
		_ = f.Chown(uid, gid) // The error is ignored, because some file systems do not support owners.
	}
	return f, err
}

// writeForUser atomically replaces the file at path with data. The new file has mode 0600. Under sudo, it belongs to
// the user who ran sudo, so that this user can read it.
func (a *app) writeForUser(path string, data []byte) error {
	f, err := a.createForUser(path)
	if err != nil {
		return err
	}
	defer f.Discard()
	if _, err := f.Write(data); err != nil {
		return err
	}
	return f.Commit()
}
