package docker

import (
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
)

// writeProjectFile atomically replaces a file in a project's directory. It never follows a symbolic link at path. The
// new file gets the same owner as the directory, even under sudo.
func writeProjectFile(path string, text []byte) error {
	if err := refuseSymlink(path); err != nil {
		return err
	}
	f, err := atomicfile.Create(path)
	if err != nil {
		return err
	}
	defer f.Discard()
	if err := f.Chmod(0o644); err != nil { // The file has no secret, and Docker may run as another user.
		return err
	}
	if uid, gid, err := ownerOf(filepath.Dir(path)); err == nil {
		_ = f.Chown(uid, gid) // Best effort: only root may change the owner, and some file systems have no owners.
	}
	if _, err := f.Write(text); err != nil {
		return err
	}
	return f.Commit()
}

func refuseSymlink(path string) error {
	if info, err := os.Lstat(path); err == nil && info.Mode()&fs.ModeSymlink != 0 {
		return api.Errorf(api.CodeConflict, "%s is a symbolic link, which Stellar neither follows nor replaces", path).
			WithHint("remove the link, or choose another file with -o")
	}
	return nil
}

func ownerOf(path string) (uid, gid int, err error) {
	var stat unix.Stat_t
	err = unix.Stat(path, &stat)
	return int(stat.Uid), int(stat.Gid), err
}
