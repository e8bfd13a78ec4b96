package agent

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"stellar.io/stellar/events"
)

// shimChecker is an optional part of a Network.
type shimChecker interface {
	// childOfShim reports whether the parent of process pid is the containerd shim of the
	// container key. False proves nothing: the containers of a pod share one shim.
	childOfShim(pid int, key events.Key) bool
}

func (kernel) childOfShim(pid int, key events.Key) bool { return childOfShim("/proc", pid, key) }

// childOfShim reads the procfs that is mounted at proc. Any process can choose its command line,
// so the parent must also run as root and in the PID namespace of that procfs.
func childOfShim(proc string, pid int, key events.Key) bool {
	parent := statusField(fmt.Sprintf("%s/%d", proc, pid), "PPid")
	if len(parent) != 1 {
		return false
	}
	dir := filepath.Join(proc, parent[0])
	if uids := statusField(dir, "Uid"); len(uids) == 0 || uids[0] != "0" || len(statusField(dir, "NSpid")) != 1 {
		return false
	}
	cmdline, err := os.ReadFile(filepath.Join(dir, "cmdline"))
	if err != nil {
		return false
	}
	args := strings.Split(string(cmdline), "\x00")
	hasFlag := func(name, value string) bool {
		i := slices.Index(args, name)
		return i > 0 && i+1 < len(args) && args[i+1] == value
	}
	return strings.HasPrefix(filepath.Base(args[0]), "containerd-shim") && hasFlag("-namespace", key.Namespace) && hasFlag("-id", key.ID)
}

// statusField returns the values of one line of the status file in a process's directory, nil
// if it cannot be read.
func statusField(dir, name string) []string {
	status, err := os.ReadFile(filepath.Join(dir, "status"))
	if err != nil {
		return nil
	}
	for line := range strings.Lines(string(status)) {
		if values, ok := strings.CutPrefix(line, name+":"); ok {
			return strings.Fields(values)
		}
	}
	return nil
}
