//go:build release

package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/hint"
)

// TestHintForDockersContainerd checks that status and check lead to the containerd that dockerd has started, with the
// restart command of this host.
func TestHintForDockersContainerd(t *testing.T) {
	t.Parallel()
	run := t.TempDir()
	socket := filepath.Join(run, "docker/containerd/containerd.sock")
	stateDir := filepath.Join(run, "docker/containerd/daemon")
	if err := errors.Join(os.MkdirAll(stateDir, 0o700), os.WriteFile(socket, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	config := writeConfig(t, fmt.Sprintf("[docker]\naddress = %q\n", filepath.Join(run, "docker.sock")))
	n := startNode(t, nodeOptions{noContainerd: true, noAgent: true, flags: []string{"--config", config}})
	n.startAgent("--init")
	want := hint.AsRoot("stellar agent config set containerd.address "+socket).Then(hint.SetConfig("containerd.state-dir", stateDir)).Format(hint.AnyUser(), "`")
	n.awaitStatus(want)
	if out, err := n.run("check"); !strings.Contains(out, want) {
		t.Errorf("check does not advise %s: %v\n%s", want, err, out)
	}
}
