package resolvconf

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nsx"
)

// tmpfsOptions bound what a container can write into its two files.
var tmpfsOptions = [][2]string{{"source", "stellar"}, {"size", "1m"}, {"nr_inodes", "8"}, {"mode", "0755"}}

// inBlank reports whether fd is in a tmpfs with the size and the inodes of tmpfsOptions. Running
// containers have the files of earlier versions, so those options must not change.
func inBlank(fd int) bool {
	var fs unix.Statfs_t
	return unix.Fstatfs(fd, &fs) == nil && fs.Type == unix.TMPFS_MAGIC && fs.Files == 8 && fs.Blocks*uint64(fs.Bsize) == 1<<20
}

// blank is a pair of empty files that are ready to be mounted. They are in a tmpfs of their own,
// which lives as long as one of them is open or mounted.
type blank struct{ resolvConf, hosts sheet }

// sheet is one of them.
type sheet struct {
	file  int // for writing
	mount int // detached
}

func (b blank) close() {
	for _, fd := range []int{b.resolvConf.file, b.resolvConf.mount, b.hosts.file, b.hosts.mount} {
		if fd > 0 {
			unix.Close(fd)
		}
	}
}

// workshop is where a tmpfs is mounted while its files are made.
const workshop = "/files"

// Run makes blanks until ctx ends, so that no container waits for that. An error says why
// there are none; containers then keep their own files.
func (m *Mounter) Run(ctx context.Context) error {
	var err error
	nsx.OwnThread(func() { err = m.run(ctx) })
	if err != nil {
		err = fmt.Errorf("resolv.conf and hosts cannot be mounted: %w", err)
		m.broken.Store(&err)
	}
	return err
}

func (m *Mounter) run(ctx context.Context) error {
	if err := enterEmpty(); err != nil {
		return err
	}
	defer func() {
		for {
			select {
			case b := <-m.blanks:
				b.close()
			default:
				return
			}
		}
	}()
	for {
		b, err := newBlank()
		if err != nil {
			b.close()
			return err
		}
		select {
		case m.blanks <- b:
		case <-ctx.Done():
			b.close()
			return nil
		}
	}
}

// enterEmpty gives the calling thread mounts of its own, in which there is nothing but an
// empty directory. A mere copy of the host's mounts would keep file systems busy that the host
// unmounts, and what is mounted here would show there.
func enterEmpty() error {
	if err := unix.Unshare(unix.CLONE_FS | unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("unshare mounts: %w", err)
	}
	unix.Umask(0)
	const anywhere = "/proc" // which every machine has
	for _, step := range []struct {
		what string
		do   func() error
	}{
		{"make mounts private", func() error { return unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "") }},
		{"mount a tmpfs", func() error { return unix.Mount("stellar", anywhere, "tmpfs", 0, "size=4k,mode=0700") }},
		{"change directory", func() error { return unix.Chdir(anywhere) }},
		{"make a directory", func() error { return unix.Mkdir("."+workshop, 0o700) }},
		{"pivot_root", func() error { return unix.PivotRoot(".", ".") }},
		{"unmount the host's mounts", func() error { return unix.Unmount(".", unix.MNT_DETACH) }},
	} {
		if err := step.do(); err != nil {
			return fmt.Errorf("%s: %w", step.what, err)
		}
	}
	return nil
}

// newBlank makes a blank. After an error the caller closes what there is of it.
func newBlank() (b blank, err error) {
	fs, err := unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return b, fmt.Errorf("fsopen: %w", err)
	}
	defer unix.Close(fs)
	for _, o := range tmpfsOptions {
		if err := unix.FsconfigSetString(fs, o[0], o[1]); err != nil {
			return b, fmt.Errorf("tmpfs option %s: %w", o[0], err)
		}
	}
	if err := unix.FsconfigCreate(fs); err != nil {
		return b, fmt.Errorf("make a tmpfs: %w", err)
	}
	dir, err := unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, unix.MOUNT_ATTR_NOSUID|unix.MOUNT_ATTR_NODEV|unix.MOUNT_ATTR_NOEXEC)
	if err != nil {
		return b, fmt.Errorf("fsmount: %w", err)
	}
	defer unix.Close(dir)
	// Before Linux 6.15 the mount of a part can only be made of what is attached.
	if err := unix.MoveMount(dir, "", unix.AT_FDCWD, workshop, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
		return b, fmt.Errorf("move_mount: %w", err)
	}
	defer unix.Unmount(workshop, unix.MNT_DETACH)
	for name, s := range map[string]*sheet{"resolv.conf": &b.resolvConf, "hosts": &b.hosts} {
		if s.file, err = unix.Openat(dir, name, unix.O_RDWR|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o644); err != nil {
			return b, fmt.Errorf("make %s: %w", name, err)
		}
		if s.mount, err = unix.OpenTree(dir, name, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC); err != nil {
			return b, fmt.Errorf("open_tree %s: %w", name, err)
		}
	}
	return b, nil
}
