//go:build release

package integration

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// crunHere returns a directory with a crun that works where the machine's cgroups
// are a hybrid of both versions, which crun refuses.
func crunHere(t *testing.T) string {
	t.Helper()
	crun, err := exec.LookPath("crun")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	script := "#!/bin/sh\nif mountpoint -q /sys/fs/cgroup/unified; then\n\texec unshare -m sh -c 'umount /sys/fs/cgroup/unified; exec \"$@\"' sh " + crun + " \"$@\"\nfi\nexec " + crun + " \"$@\"\n"
	if err := os.WriteFile(filepath.Join(dir, "crun"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	return dir
}

// TestRuncWrapperOnCrun: the same under crun, which the wrapper becomes when it
// is called by that name.
func TestRuncWrapperOnCrun(t *testing.T) {
	t.Parallel()
	need.Programs(t, "crun")
	path := "PATH=" + crunHere(t) + ":" + os.Getenv("PATH") + ":/usr/sbin:/sbin" // for the shims
	runtime := filepath.Join(t.TempDir(), "stellar-crun")
	if err := os.Symlink(runcWrapper(t), runtime); err != nil {
		t.Fatal(err)
	}
	n := startNode(t, nodeOptions{env: []string{path}})
	const runs = 5
	if ready := n.readyBehind(runtime, runs); ready != runs {
		t.Errorf("%d of %d programs saw address and default route at their first instruction", ready, runs)
	}
	n.lifeBehind(runtime, "life")
	first := n.start("first")
	flags := []string{"--runc-binary", runtime}
	// crun does not show what its hooks say.
	err := n.containerd.Run(testx.Run{ID: "taken", Labels: networked("strict", "true", "ip", first.Address), Flags: flags})
	if err == nil || !strings.Contains(err.Error(), "hook") {
		t.Errorf("strict with an address that is taken: %v", err)
	}
	if err := n.stopAgent(syscall.SIGKILL); err == nil {
		t.Error("the agent was not killed")
	}
	err = n.containerd.Run(testx.Run{ID: "dead", Labels: networked("strict", "true"), Flags: flags})
	if err == nil || !strings.Contains(err.Error(), "must not run without its network") {
		t.Errorf("strict without an agent: %v", err)
	}
	if err := n.containerd.Run(testx.Run{ID: "late", Labels: networked(), Flags: flags}); err != nil {
		t.Errorf("without an agent: %v", err)
	}
}
