package agent

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/procfs"

	"stellar.io/stellar/events"
)

// shimChecker is an optional part of a Network.
type shimChecker interface {
	// childOfShim reports whether the parent of process pid is the containerd shim of the
	// container key. False proves nothing: the containers of a pod share one shim.
	childOfShim(pid int, key events.Key) bool
}

func (kernel) childOfShim(pid int, key events.Key) bool { return childOfShim("/proc", pid, key) }

// childOfShim reads the procfs that is mounted at mount. Any process can choose its command line,
// so the parent must also run as root and in the PID namespace of that procfs.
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
