package dockerstate

import (
	"os"
	"path/filepath"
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
	return findDaemon("/proc") // Ubuntu's snap, for example, keeps the pid file in another directory.
}

// findDaemon returns the PID of a dockerd that shares this process's network and user namespaces, or "". Comparing the
// namespaces rules out a rootless dockerd and a dockerd in a container.
func findDaemon(proc string) string {
	namespaces := func(pid string) string {
		// If the process has exited, both reads fail, and the empty result matches no live process.
		network, _ := os.Readlink(filepath.Join(proc, pid, "ns/net"))
		user, _ := os.Readlink(filepath.Join(proc, pid, "ns/user"))
		return network + user
	}
	entries, _ := os.ReadDir(proc) // After an error, ReadDir still returns the entries that it could read.
	for _, e := range entries {
		name, _ := os.ReadFile(filepath.Join(proc, e.Name(), "comm")) // The read fails for entries that are not processes.
		if string(name) == "dockerd\n" && namespaces(e.Name()) == namespaces("thread-self") {
			return e.Name()
		}
	}
	return ""
}
