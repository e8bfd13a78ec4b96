package dockerstate

import (
	"os"
	"path/filepath"
	"strconv"

	"github.com/prometheus/procfs"
)

// DaemonPID returns dockerd's process ID as text, or "" while dockerd is stopped. It does not connect to Docker's
// socket, because systemd would then start a stopped dockerd.
func (a *API) DaemonPID() string {
	if text, err := os.ReadFile(filepath.Join(filepath.Dir(a.socket), "docker.pid")); err == nil {
		return string(text)
	}
	if _, err := os.Stat(a.socket); err != nil {
		return ""
	}
	// Ubuntu's snap, for example, keeps the pid file in another directory.
	if daemon, runs := findDaemon(); runs {
		return strconv.Itoa(daemon.PID)
	}
	return ""
}

// findDaemon returns a dockerd that shares this process's network and user namespaces. Comparing the namespaces rules out a
// rootless dockerd and a dockerd in a container.
func findDaemon() (daemon procfs.Proc, runs bool) {
	namespaces := func(pid string) string {
		// If the process has exited, both reads fail, and the empty result matches no live process.
		network, _ := os.Readlink(filepath.Join("/proc", pid, "ns/net"))
		user, _ := os.Readlink(filepath.Join("/proc", pid, "ns/user"))
		return network + user
	}
	all, _ := procfs.AllProcs() // Without a list of processes, dockerd counts as stopped.
	for _, process := range all {
		name, _ := process.Comm() // The process may have exited.
		if name == "dockerd" && namespaces(strconv.Itoa(process.PID)) == namespaces("thread-self") {
			return process, true
		}
	}
	return daemon, false
}
