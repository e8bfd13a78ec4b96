// Package natns keeps empty network namespaces that translate ports to one target. Each external service has one.
//
// A namespace has no process. A bind mount keeps it alive, so it outlives the agent, and ends at a reboot. dir.go has
// the mounts, namespace.go the translation, and target.go classifies a target by the host's routes.
package natns

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nsx"
)

const (
	initRoot   = "/proc/1/root"
	initMounts = "/proc/1/ns/mnt"
	initNet    = "/proc/1/ns/net"
)

// Dir is a directory with one bind mount for each namespace. It is immutable.
//
// systemd gives the agent a private mount namespace, which ends with the agent. So Dir mounts in the mount namespace of
// the host's init process. It reads these mounts through /proc/1/root, because a system container may not propagate
// them to the agent.
type Dir struct {
	path   string
	inInit bool // false: the mounts are in the caller's mount namespace
}

// NewDir returns the directory `name` in an existing parent directory. It changes nothing.
func NewDir(parent, name string) Dir {
	// An init process in another network namespace, or with another directory at that path, belongs to another host.
	isHostsInit := sameFile(initNet, "/proc/thread-self/ns/net") && sameFile(initRoot+parent, parent)
	return Dir{path: filepath.Join(parent, name), inInit: isHostsInit && !sameFile(initMounts, "/proc/thread-self/ns/mnt")}
}

func sameFile(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}

// Path returns the path at which this process can open a namespace. The path stays valid for the next agent.
func (d Dir) Path(name string) string {
	if d.inInit {
		return filepath.Join(initRoot, d.path, name)
	}
	return filepath.Join(d.path, name)
}

// Names lists the mount points in the directory.
func (d Dir) Names() (names []string, err error) {
	entries, err := os.ReadDir(d.Path(""))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

// Open opens a namespace. The error is fs.ErrNotExist if none is mounted under that name. The caller closes it.
func (d Dir) Open(name string) (*Namespace, error) {
	file, err := os.Open(d.Path(name))
	if err != nil {
		return nil, err
	}
	var stat unix.Statfs_t
	if err := unix.Fstatfs(int(file.Fd()), &stat); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	if stat.Type != unix.NSFS_MAGIC {
		_ = file.Close() // The file was only read.
		return nil, fmt.Errorf("%s is not mounted: %w", file.Name(), fs.ErrNotExist)
	}
	return &Namespace{file}, nil
}

// Create makes a namespace and mounts it under a name that has none. The caller closes it.
func (d Dir) Create(name string) (*Namespace, error) {
	file, err := nsx.New()
	if err != nil {
		return nil, err
	}
	target := filepath.Join(d.path, name)
	err = d.inMountNamespace(func() error {
		if err := os.MkdirAll(d.path, 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(target, nil, 0o600); err != nil {
			return err
		}
		return unix.Mount("/proc/thread-self/fd/"+strconv.Itoa(int(file.Fd())), target, "", unix.MS_BIND, "")
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("mount a network namespace at %s: %w", target, err), file.Close())
	}
	return &Namespace{file}, nil
}

// Remove unmounts a namespace. The kernel then deletes it with its interface and its rules. Remove is idempotent.
func (d Dir) Remove(name string) error {
	target := filepath.Join(d.path, name)
	err := d.inMountNamespace(func() error {
		err := unix.Unmount(target, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
		notMounted := errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT)
		if err != nil && !notMounted {
			return err
		}
		// Deleting the mount point also detaches the copies of the mount in other mount namespaces.
		return os.Remove(target)
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("unmount the network namespace at %s: %w", target, err)
	}
	return nil
}

// Clean removes all namespaces and the directory. It goes on past failures and may be repeated.
func (d Dir) Clean() error {
	names, err := d.Names()
	errs := []error{err}
	for _, name := range names {
		errs = append(errs, d.Remove(name))
	}
	if err := os.Remove(d.Path("")); !errors.Is(err, fs.ErrNotExist) {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// inMountNamespace runs fn in the mount namespace that has the mounts.
func (d Dir) inMountNamespace(fn func() error) (err error) {
	if !d.inInit {
		return fn()
	}
	mounts, err := os.Open(initMounts)
	if err != nil {
		return err
	}
	defer mounts.Close()
	nsx.OwnThread(func() {
		// setns refuses a thread that shares its root directory with other threads.
		if err = unix.Unshare(unix.CLONE_FS); err == nil {
			err = unix.Setns(int(mounts.Fd()), unix.CLONE_NEWNS)
		}
		if err != nil {
			err = fmt.Errorf("enter the host's mount namespace: %w", err)
			return
		}
		err = fn()
	})
	return err
}
