package hint

import (
	"strings"
	"testing"
)

func TestDockersContainerd(t *testing.T) {
	t.Parallel()
	const usual, own = "/run/containerd/containerd.sock", "/docker/containerd/containerd.sock"
	// dockerd has this directory also if it uses the system's containerd.
	run := rootWith(t, "docker/containerd")
	if got := DockersContainerd(usual, run+"/docker.sock"); got != "" {
		t.Errorf("without a containerd of Docker: %s", got)
	}
	if got := DockersContainerd(run+own, run+"/docker.sock"); !strings.Contains(got, "restart docker`") {
		t.Errorf("while dockerd is stopped: %s", got)
	}
	run = rootWith(t, own, "docker/containerd/daemon")
	got := DockersContainerd(usual, run+"/docker.sock")
	if !strings.Contains(got, "address "+run+own+" ") || !strings.Contains(got, "state-dir "+run+"/docker/containerd/daemon ") {
		t.Errorf("with a containerd of Docker: %s", got)
	}
}
