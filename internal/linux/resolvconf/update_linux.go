package resolvconf

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// ours reports whether the file was mounted by Mount and may be updated. Checking the text is not enough, because a
// user may have mounted a copy.
func ours(f found) bool {
	return f.inBlank && (bytes.HasPrefix(f.text, []byte(head)) || bytes.Contains(f.text, []byte(mark+"\n")))
}

// rewrite replaces the contents of a file that Stellar mounted. It skips a file that was too large to read.
func (r root) rewrite(f *found, text []byte) error {
	if bytes.Equal(f.text, text) || len(f.text) > maxHosts {
		return nil
	}
	fd, err := reopenForWriting(f.fd)
	if errors.Is(err, unix.EROFS) {
		fd, err = r.openThroughWritableClone(f.fd)
	}
	if err != nil {
		return fmt.Errorf("open the mounted file: %w", err)
	}
	defer func() { _ = unix.Close(fd) }()
	// Pad with newlines, so that readers never see the tail of the old text before the file is truncated.
	padding := bytes.Repeat([]byte("\n"), max(0, len(f.text)-len(text)))
	if _, err := unix.Pwrite(fd, slices.Concat(text, padding), 0); err != nil {
		return fmt.Errorf("write: %w", err)
	}
	f.text = text
	return unix.Ftruncate(fd, int64(len(text)))
}

func reopenForWriting(fd int) (int, error) {
	return unix.Open(fmt.Sprintf("/proc/self/fd/%d", fd), unix.O_WRONLY|unix.O_CLOEXEC, 0)
}

// openThroughWritableClone opens a file for writing even though it is mounted read-only. It clones the mount and makes
// only the detached clone writable, so the container still sees a read-only file.
func (r root) openThroughWritableClone(file int) (int, error) {
	var clone int
	err := among(r.mounts, func() (err error) {
		clone, err = unix.OpenTree(file, "", unix.AT_EMPTY_PATH|unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
		return err
	})
	if err != nil {
		return -1, fmt.Errorf("open_tree: %w", err)
	}
	defer func() { _ = unix.Close(clone) }()
	if err := unix.MountSetattr(clone, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY}); err != nil {
		return -1, fmt.Errorf("read-only mount: mount_setattr: %w", err)
	}
	return reopenForWriting(clone)
}

func (r root) removeOwnLine() error {
	f, err := r.find("etc/" + hostsName)
	defer f.close()
	if err != nil || !ours(f) {
		return err
	}
	return r.rewrite(&f, withoutOwnLine(f.text))
}

func (r root) unmountResolvConf(c Container) error {
	f, err := r.find("etc/" + resolvConfName)
	defer f.close()
	if err != nil || !ours(f) {
		return err
	}
	file, err := parse(f.text)
	users := func(a netip.Addr) bool { return a != c.Fallback && !slices.Contains(c.Servers, a) }
	if err != nil || slices.ContainsFunc(file.Servers, users) {
		return err
	}
	return r.unmount(resolvConfName)
}
