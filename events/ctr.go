package events

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"github.com/prometheus/procfs"
)

// newestProcesses bounds how many processes CtrCNI looks at. The one that it looks for has
// created a container just now.
const newestProcesses = 256

// CtrCNI reports whether a ctr is at work that will give the container a network by CNI.
// That of containerd 1.x leaves no mark on the record, and calls CNI when the task exists:
// who had taken the interface by then would make it fail. It reads the command lines of
// the newest processes until it finds the ctr that runs the container. If there is none, that
// takes some milliseconds.
func CtrCNI(key Key) bool {
	procs, err := procfs.AllProcs()
	if err != nil {
		return false
	}
	last := lastPID()
	age := func(p procfs.Proc) int { return (last - p.PID + maxPID) % maxPID } // PIDs wrap around
	slices.SortFunc(procs, func(a, b procfs.Proc) int { return age(a) - age(b) })
	for _, p := range procs[:min(len(procs), newestProcesses)] {
		args, err := p.CmdLine()
		if err != nil || !runsContainer(args, key.ID) || inOtherNetworkNamespace(p.PID) {
			continue
		}
		if st, err := os.Stat("/proc/" + strconv.Itoa(p.PID)); err == nil && st.Sys().(*syscall.Stat_t).Uid == 0 {
			return runsWithCNI(args, key.ID)
		}
	}
	return false
}

// inOtherNetworkNamespace reports whether a process is known to run outside the caller's network namespace. A ctr
// calls its CNI plugins in its own network namespace, so such a ctr belongs to a nested host.
func inOtherNetworkNamespace(pid int) bool {
	own, ownErr := os.Stat("/proc/thread-self/ns/net")
	other, otherErr := os.Stat("/proc/" + strconv.Itoa(pid) + "/ns/net")
	return ownErr == nil && otherErr == nil && !os.SameFile(own, other)
}

// maxPID is the kernel's limit for process numbers.
const maxPID = 1 << 22

// lastPID is the number of the newest process.
func lastPID() int {
	load, _ := os.ReadFile("/proc/loadavg")
	fields := bytes.Fields(load)
	if len(fields) == 0 {
		return maxPID
	}
	pid, _ := strconv.Atoi(string(fields[len(fields)-1]))
	return pid
}

// runsContainer reports whether a command line is `ctr run IMAGE ID`.
func runsContainer(args []string, id string) bool {
	isCtr := len(args) > 0 && filepath.Base(args[0]) == "ctr"
	return isCtr && slices.Contains(args[1:], "run") && slices.Contains(args[1:], id)
}

// runsWithCNI reports whether a command line is `ctr run --cni IMAGE ID`.
func runsWithCNI(args []string, id string) bool {
	isCNIFlag := func(arg string) bool {
		return slices.Contains([]string{"--cni", "-cni", "--cni=true", "-cni=true"}, arg)
	}
	return runsContainer(args, id) && slices.ContainsFunc(args, isCNIFlag)
}
