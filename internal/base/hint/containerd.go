package hint

import (
	"path/filepath"
	"strings"
)

// DockersContainerd returns a hint to show when the agent cannot reach containerd. watched is the containerd socket
// that the agent uses, and docker is dockerd's socket.
//
// On some hosts, dockerd starts a private containerd. If the agent already uses that instance, the hint is to restart
// Docker. Otherwise the hint is to point the agent at that instance. On all other hosts, the result is "".
func DockersContainerd(watched, docker string) string {
	// Try dockerd's default exec-root and the exec-root of Ubuntu's snap. Both are in the directory of dockerd's socket.
	for _, execRoot := range []string{"/docker", "/snap.docker"} {
		suffix := execRoot + "/containerd/containerd.sock"
		if strings.HasSuffix(watched, suffix) {
			return "dockerd starts that containerd, and its restart stops the containers that have no restart policy: " + Restart(dockerService(execRoot)).Quoted()
		}
		if socket := filepath.Join(filepath.Dir(docker), suffix); exists(socket) {
			return "Docker runs its own containerd, so point the agent at it: " + WatchContainerd(socket).Quoted()
		}
	}
	return ""
}

func dockerService(execRoot string) string {
	if execRoot == "/snap.docker" {
		return "snap.docker.dockerd"
	}
	return "docker"
}

// WatchContainerd returns the commands that make the agent watch the containerd at the socket.
func WatchContainerd(socket string) Command {
	// A containerd that dockerd has started keeps its state in the subdirectory "daemon" beside its socket.
	stateDir := filepath.Join(filepath.Dir(socket), "daemon")
	if !exists(stateDir) {
		stateDir = filepath.Dir(socket)
	}
	return AsRoot("stellar agent config set containerd.address " + socket).Then(SetConfig("containerd.state-dir", stateDir))
}
