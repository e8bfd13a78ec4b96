// Package atomicfile replaces whole files so that a crash leaves either the old content or the new. The agent, the DNS
// server and the CLI use it. Start reading at Write in atomicfile.go.
package atomicfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"stellar.io/stellar/internal/base/failpoint"
)

// File is a temporary file that replaces its target when it is committed. The caller writes
// to it, may change its mode and owner, and does not close it.
type File struct {
	*os.File
	target  string
	renamed bool
}

// Create opens a temporary file with mode 0600 in the directory of path. The caller defers
// Discard.
func Create(path string) (*File, error) {
	// Truncating the target's name to 50 runes keeps the temporary name below NAME_MAX.
	tmp, err := os.CreateTemp(filepath.Dir(path), fmt.Sprintf(".%.50s.*", filepath.Base(path)))
	if err != nil {
		return nil, err
	}
	f := &File{File: tmp, target: path}
	if err := failpoint.Err(failpoint.FileCreated); err != nil {
		f.Discard()
		return nil, err
	}
	return f, nil
}

// Commit durably replaces the target. It syncs the file, renames it, and syncs the directory. Even after an error, the
// target holds either the complete old content or the complete new content.
func (f *File) Commit() error { return f.CommitAs(f.target) }

// CommitAs is like Commit, but renames the file to path. Use it if the name depends on the content. path must be in the
// same directory as the original target.
func (f *File) CommitAs(path string) error {
	if err := f.Sync(); err != nil {
		return err
	}
	if err := failpoint.Err(failpoint.FileSynced); err != nil {
		return err
	}
	if err := f.rename(path); err != nil {
		return err
	}
	if err := failpoint.Err(failpoint.FileRenamed); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// CommitNoSync replaces the target without any fsync. Readers see the old content or the
// new, but a power loss may leave neither.
func (f *File) CommitNoSync() error { return f.rename(f.target) }

func (f *File) rename(path string) error {
	if err := f.Close(); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	f.renamed = true
	return nil
}

// Discard closes and removes the temporary file, unless it has replaced the target. A file
// that cannot be removed is left for Sweep.
func (f *File) Discard() {
	if !f.renamed {
		_ = f.Close() // a failed commit may have closed it
		_ = os.Remove(f.Name())
	}
}

// Write replaces path with data. When it returns nil the content is durable.
func Write(path string, data []byte, perm os.FileMode) error {
	f, err := Create(path)
	if err != nil {
		return err
	}
	defer f.Discard()
	if err := f.Chmod(perm); err != nil {
		return err
	}
	if _, err := f.Write(data); err != nil {
		return err
	}
	return f.Commit()
}

// WriteJSON durably replaces path with the JSON encoding of v. The file gets mode 0600.
func WriteJSON(path string, v any) error {
	data, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return Write(path, append(data, '\n'), 0o600)
}

// ReadJSON is the inverse of WriteJSON. It wraps fs.ErrNotExist when there is no file, and
// names the file in any error. After an error v may be filled in part.
func ReadJSON(path string, v any) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, v); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// TempTarget reports whether name belongs to a temporary file from Create. It also returns the target's name, truncated
// to 50 runes.
func TempTarget(name string) (target string, ok bool) {
	name, hidden := strings.CutPrefix(name, ".")
	dot := strings.LastIndexByte(name, '.')
	suffix := name[dot+1:]
	hasNumericSuffix := suffix != "" && strings.Trim(suffix, "0123456789") == ""
	if !hidden || dot < 1 || !hasNumericSuffix {
		return "", false
	}
	return name[:dot], true
}

// Sweep removes the temporary files that a crash has left in dir. It must not run while files are being written there.
// A missing directory is not an error.
func Sweep(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if _, temp := TempTarget(e.Name()); temp && e.Type().IsRegular() {
			err = errors.Join(err, Tidy(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

// Tidy removes a leftover file or directory tree, if it exists. It ignores errors that are caused by a full or read-only disk.
func Tidy(path string) error {
	if err := os.RemoveAll(path); !Unwritable(err) {
		return err
	}
	return nil
}

// Unwritable reports whether err says that a file system is full or read-only.
func Unwritable(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, syscall.EROFS)
}

// SyncDir flushes the directory entries of dir to disk.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	if err := d.Sync(); err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	return nil
}
