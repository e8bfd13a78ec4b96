// Package atomicfile replaces whole files so that a crash leaves either the old
// content or the new.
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
	// 50 runes keep the name below NAME_MAX, however long that of the target is.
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

// Commit replaces the target durably: fsync, rename, fsync of the directory. After an error
// the target has either its old content or all of the new.
func (f *File) Commit() error { return f.CommitAs(f.target) }

// CommitAs is Commit for a name that depends on the content. path must be in the directory
// that Create was given.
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

// WriteJSON makes path say v, for its owner alone.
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

// TempTarget reports whether name is that of a temporary file made by Create, and returns the
// name of its target, cut to 50 runes.
func TempTarget(name string) (target string, ok bool) {
	name, hidden := strings.CutPrefix(name, ".")
	dot := strings.LastIndexByte(name, '.')
	if !hidden || dot < 1 || dot == len(name)-1 || strings.Trim(name[dot+1:], "0123456789") != "" {
		return "", false
	}
	return name[:dot], true
}

// Sweep removes the temporary files that a crash has left in dir. Nobody may be writing
// there. A dir that does not exist is no error.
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

// Tidy removes a file or a tree that is left over, if it exists. On a disk that cannot be written it
// stays, without an error.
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

// SyncDir makes the names in dir durable.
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
