package resolvconf

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// maxHosts bounds the hosts file that is taken over.
const maxHosts = 512 << 10

// root is a process's root and mounts, open: they stay its own whatever becomes of the pid.
type root struct {
	dir, mounts, users int
	mapped             bool   // its users are not the host's
	mount              uint64 // the id of what is mounted as its root
}

func (r root) close() {
	for _, fd := range []int{r.dir, r.mounts, r.users} {
		if fd > 0 {
			unix.Close(fd)
		}
	}
}

// openRoot opens the root of a process that has mounts of its own. After an error the caller
// closes what there is of it.
func openRoot(pid int) (r root, err error) {
	proc, err := unix.Open("/proc/"+strconv.Itoa(pid), unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return r, fmt.Errorf("open process: %w", err)
	}
	defer unix.Close(proc)
	if r.mounts, err = unix.Openat(proc, "ns/mnt", unix.O_RDONLY|unix.O_CLOEXEC, 0); err != nil {
		return r, fmt.Errorf("open the container's mount namespace: %w", err)
	}
	if r.users, err = unix.Openat(proc, "ns/user", unix.O_RDONLY|unix.O_CLOEXEC, 0); err != nil {
		return r, fmt.Errorf("open the container's user namespace: %w", err)
	}
	r.mapped = !same(r.users, "/proc/self/ns/user")
	for _, host := range []string{"/proc/self/ns/mnt", "/proc/1/ns/mnt"} {
		if same(r.mounts, host) {
			return r, errors.New("the container uses the host's mount namespace")
		}
	}
	if r.dir, err = unix.Openat(proc, "root", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0); err != nil {
		return r, fmt.Errorf("open the container's root: %w", err)
	}
	if same(r.dir, "/") {
		return r, ErrNotYet
	}
	r.mount, err = mountID(r.dir)
	return r, err
}

// same reports whether fd is what path names.
func same(fd int, path string) bool {
	var a, b unix.Stat_t
	return unix.Fstat(fd, &a) == nil && unix.Stat(path, &b) == nil && a.Dev == b.Dev && a.Ino == b.Ino
}

func mountID(fd int) (uint64, error) {
	var st unix.Statx_t
	if err := unix.Statx(fd, "", unix.AT_EMPTY_PATH, unix.STATX_MNT_ID, &st); err != nil {
		return 0, fmt.Errorf("statx: %w", err)
	}
	if st.Mask&unix.STATX_MNT_ID == 0 {
		return 0, errors.New("the kernel does not report mount IDs (needs Linux 5.8)")
	}
	return st.Mnt_id, nil
}

// found is what a path leads to.
type found struct {
	there   bool // else it does not exist, or its link leads nowhere
	regular bool
	mounted bool   // it is not of the root's own file system
	inBlank bool   // it is a file of a blank
	text    []byte // at most maxHosts and one more
	fd      int    // O_PATH; the caller closes it
}

func (r root) find(path string) (f found, err error) {
	f.fd, err = walk(r.dir, path, 0)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ELOOP) || errors.Is(err, unix.ENOTDIR) {
		return found{}, nil
	}
	if err != nil {
		return found{}, fmt.Errorf("open /%s: %w", path, err)
	}
	f.there = true
	id, err := mountID(f.fd)
	if err != nil {
		return f, err
	}
	f.mounted = id != r.mount
	f.inBlank = f.mounted && inBlank(f.fd)
	var st unix.Stat_t
	if err := unix.Fstat(f.fd, &st); err != nil {
		return f, fmt.Errorf("stat /%s: %w", path, err)
	}
	if f.regular = st.Mode&unix.S_IFMT == unix.S_IFREG; !f.regular {
		return f, nil
	}
	file, err := os.Open("/proc/self/fd/" + strconv.Itoa(f.fd))
	if err != nil {
		return f, fmt.Errorf("read /%s: %w", path, err)
	}
	defer file.Close()
	f.text, err = io.ReadAll(io.LimitReader(file, maxHosts+1))
	return f, err
}

func (f found) close() {
	if f.there {
		unix.Close(f.fd)
	}
}

// create makes an empty file of the root's own, and /etc if there is none. The calling
// thread is among the process's mounts.
func (r root) create(name string) error {
	err := r.createIn(r.dir, name)
	if !errors.Is(err, unix.EROFS) {
		return err
	}
	// The mount is read-only, what it shows need not be.
	tree, err := unix.OpenTree(r.dir, "", unix.AT_EMPTY_PATH|unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return fmt.Errorf("open_tree: %w", err)
	}
	defer unix.Close(tree)
	if err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY}); err != nil {
		return fmt.Errorf("read-only root: mount_setattr: %w", err)
	}
	return r.createIn(tree, name)
}

func (r root) createIn(dir int, name string) error {
	if err := unix.Mkdirat(dir, "etc", 0o755); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("make /etc: %w", err)
	}
	etc, err := walk(dir, "etc", unix.O_DIRECTORY)
	if err != nil {
		return fmt.Errorf("open /etc: %w", err)
	}
	defer unix.Close(etc)
	if dir == r.dir {
		if id, err := mountID(etc); err != nil || id != r.mount {
			return errors.Join(ErrMissing, err) // /etc is a volume
		}
	}
	fd, err := unix.Openat(etc, name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o644)
	if err != nil {
		return fmt.Errorf("make /etc/%s: %w", name, err)
	}
	return unix.Close(fd)
}
