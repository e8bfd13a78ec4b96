package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// ownDisk puts the data directory of a node without an agent on a file system of its own.
func (n *node) ownDisk() {
	n.t.Helper()
	data := filepath.Join(n.dir, "data")
	if err := errors.Join(os.Mkdir(data, 0o700), syscall.Mount("tmpfs", data, "tmpfs", 0, "mode=0700,size="+brokenDisk)); err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() {
		_ = n.stopAgent(syscall.SIGTERM)              // it may have been killed
		_ = syscall.Unmount(data, syscall.MNT_DETACH) // the DNS server may still use it
	})
}

// spoilDisk makes that file system read-only, or else full. The machine is off.
func (n *node) spoilDisk(readOnly bool) {
	n.t.Helper()
	n.mayLog = "level=ERROR"
	data := filepath.Join(n.dir, "data")
	n.eventually("the disk takes no write", func() error { // once the killed processes have closed their files
		if readOnly { // the file system, not the mount, as the kernel does after an error
			return errors.Join(syscall.Mount("", data, "", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""), syscall.Mount("", data, "", syscall.MS_REMOUNT|syscall.MS_BIND, ""))
		}
		var fs syscall.Statfs_t
		if err := syscall.Statfs(data, &fs); err != nil {
			return err
		}
		return syscall.Mount("", data, "", syscall.MS_REMOUNT, fmt.Sprint("nr_blocks=", fs.Blocks-fs.Bfree))
	})
}

func (n *node) healDisk() {
	n.t.Helper()
	if err := syscall.Mount("", filepath.Join(n.dir, "data"), "", syscall.MS_REMOUNT, "size="+brokenDisk); err != nil {
		n.t.Fatal(err)
	}
}
