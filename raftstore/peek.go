package raftstore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"stellar.io/stellar/ipam"
)

// Peek returns the state that a store holds with all that its log has, whether a
// process uses the store or not: it reads a copy, and changes nothing. What is in the
// log may not be committed. It is for a look when the store's process does not answer,
// not to decide by. It returns Open's errors, and ErrCorrupt, too, when the store was
// written meanwhile.
func Peek(cfg Config) (*ipam.State, error) {
	if follows, err := Follows(cfg.Dir); err == nil && follows {
		st, err := readState(cfg.Dir)
		if errors.Is(err, fs.ErrNotExist) {
			return ipam.New(), nil
		}
		return st, err
	}
	st, _, err := replayCopy(cfg.withDefaults())
	if err != nil {
		return nil, fmt.Errorf("read the store: %w", err)
	}
	return st, nil
}

// StoppedState returns the state of a store that no process uses, with all that its log has,
// committed or not. It changes nothing, and returns Open's errors or ErrFollower.
func StoppedState(cfg Config) (*ipam.State, error) {
	st, _, err := replayStopped(cfg.withDefaults())
	if err != nil {
		return nil, fmt.Errorf("read the store: %w", err)
	}
	return st, nil
}

// replayStopped is replayCopy for a store that no process uses. It keeps writers out meanwhile.
func replayStopped(cfg Config) (*ipam.State, Survivor, error) {
	if log, err := os.Open(filepath.Join(cfg.Dir, logFile)); err == nil { // replayCopy reports a file that cannot be read.
		defer log.Close()
		if err := lockShared(log, cfg.LockTimeout); err != nil {
			return nil, Survivor{}, err
		}
	}
	return replayCopy(cfg)
}

// replayCopy replays a temporary copy of the store. Opening a store writes to it: bbolt commits a transaction, the
// snapshot store tests its directory, and damaged snapshots and the write-ahead log are moved.
func replayCopy(cfg Config) (*ipam.State, Survivor, error) {
	if err := checkMember(cfg); err != nil {
		return nil, Survivor{}, err
	}
	dir, err := os.MkdirTemp(cfg.ScratchDir, "stellar-peek-")
	if err != nil {
		dir, err = os.MkdirTemp("", "stellar-peek-")
	}
	if err == nil {
		defer func() { _ = os.RemoveAll(dir) }() // A copy that stays behind does no harm.
		err = copyForPeek(cfg.Dir, dir)
	}
	if err != nil {
		return nil, Survivor{}, fmt.Errorf("copy the store: %w", err)
	}
	cfg.Verified, cfg.Logger = false, slog.New(slog.DiscardHandler) // The log would report repairs of the copy.
	f, err := openFiles(cfg, dir, false)
	if err != nil {
		return nil, Survivor{}, copyError{error: err, copied: dir, original: cfg.Dir}
	}
	st, sv, err := replay(cfg, f)
	return st, sv, errors.Join(err, f.bolt.Close())
}

// copyError is an error of a store's copy. Its text names the original's files.
type copyError struct {
	error
	copied, original string
}

func (e copyError) Error() string { return strings.ReplaceAll(e.error.Error(), e.copied, e.original) }
func (e copyError) Unwrap() error { return e.error }

// copyForPeek copies all files but backups. One that disappears meanwhile, such as an
// old snapshot, is passed over.
func copyForPeek(from, to string) error {
	return filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, path)
		switch {
		case err != nil || rel == ".":
			return err
		case d.IsDir() && rel == backupDir:
			return filepath.SkipDir
		case d.IsDir():
			return os.Mkdir(filepath.Join(to, rel), 0o700)
		case !d.Type().IsRegular():
			return nil
		}
		src, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		defer src.Close()
		dst, err := os.OpenFile(filepath.Join(to, rel), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		_, err = io.Copy(dst, src)
		return errors.Join(err, dst.Close())
	})
}
