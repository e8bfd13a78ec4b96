package agent

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/procfs"

	"stellar.io/stellar/events"
)

func (kernel) ChildOfShim(pid int, key events.Key) bool { return childOfShim("/proc", pid, key) }

// childOfShim implements Network.ChildOfShim by reading procfs. mount is the mount point of procfs.
//
// Checking the parent's command line is not enough, because any process can fake it. The parent must also run as root,
// and in the same PID namespace as that procfs.
func childOfShim(mount string, pid int, key events.Key) bool {
	parent, err := parentOf(mount, pid)
	if err != nil {
		return false
	}
	if status, err := parent.NewStatus(); err != nil || status.UIDs[0] != 0 || len(status.NSpids) != 1 {
		return false
	}
	args, err := parent.CmdLine()
	if err != nil || len(args) == 0 {
		return false
	}
	hasFlag := func(name, value string) bool {
		i := slices.Index(args, name)
		return i > 0 && i+1 < len(args) && args[i+1] == value
	}
	return strings.HasPrefix(filepath.Base(args[0]), "containerd-shim") && hasFlag("-namespace", key.Namespace) && hasFlag("-id", key.ID)
}

func parentOf(mount string, pid int) (procfs.Proc, error) {
	fs, err := procfs.NewFS(mount)
	if err != nil {
		return procfs.Proc{}, err
	}
	child, err := fs.Proc(pid)
	if err != nil {
		return procfs.Proc{}, err
	}
	stat, err := child.Stat()
	if err != nil {
		return procfs.Proc{}, err
	}
	return fs.Proc(stat.PPID)
}
