package natns

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

const (
	envStep = "NATNS_TEST_STEP"
	envDir  = "NATNS_TEST_DIR"
)

// runStep runs takeStep in another process, through a command that makes namespaces for it.
func runStep(t *testing.T, step, dir string, through ...string) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	args := append(slices.Clone(through), self, "-test.run=^TestMountsOutliveAPrivateMountNamespace$", "-test.v")
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Env = append(os.Environ(), envStep+"="+step, envDir+"="+dir)
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS") {
		t.Fatalf("step %s: %v\n%s", step, err, out)
	}
}

// TestMountsOutliveAPrivateMountNamespace builds a host whose init process starts each agent in a mount namespace of its
// own, as systemd does. No mount propagates between them, as in a system container.
func TestMountsOutliveAPrivateMountNamespace(t *testing.T) {
	if step := os.Getenv(envStep); step != "" {
		takeStep(t, step, os.Getenv(envDir))
		return
	}
	need.Root(t)
	need.Programs(t, "unshare")
	host := []string{"unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"}
	t.Run("machine", func(t *testing.T) { runStep(t, "init", t.TempDir(), host...) })
	t.Run("system container", func(t *testing.T) {
		runStep(t, "init", t.TempDir(), append(host, "--user", "--map-root-user")...)
	})
}

func takeStep(t *testing.T, step, parent string) {
	dir := NewDir(parent, "external")
	agent := []string{"unshare", "--mount", "--propagation", "private"}
	switch step {
	case "init":
		runStep(t, "create", parent, agent...)
		wantMounted(t, dir, "nas")
		runStep(t, "guest", parent, append(agent, "--net")...)
		if _, err := dir.Open("guest"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("an agent in another network namespace has mounted on this host: %v", err)
		}
		runStep(t, "clean", parent, agent...)
		if _, err := os.Stat(filepath.Join(parent, "external")); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the directory after Clean: %v", err)
		}
	case "create":
		mustCreate(t, dir, "nas")
	case "guest":
		mustCreate(t, dir, "guest")
	case "clean":
		wantMounted(t, dir, "nas")
		mustCreate(t, dir, "guest") // The mount point exists, but its namespace has ended.
		if err := errors.Join(dir.Remove("never"), dir.Clean(), dir.Clean()); err != nil {
			t.Fatal(err)
		}
	}
}

func mustCreate(t *testing.T, dir Dir, name string) {
	t.Helper()
	ns, err := dir.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(ns.Translate(Translation{}), ns.Close()); err != nil {
		t.Fatal(err)
	}
	wantMounted(t, dir, name)
}

func wantMounted(t *testing.T, dir Dir, name string) {
	t.Helper()
	ns, err := dir.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	if err := ns.Close(); err != nil {
		t.Fatal(err)
	}
}
