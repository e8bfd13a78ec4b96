package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

// TestLimitsAreRaised: a kernel's low limits are raised, and a machine's higher ones stay.
func TestLimitsAreRaised(t *testing.T) {
	t.Parallel()
	need.Programs(t, "sh")
	need.Files(t, "/proc/sys/net/ipv4/neigh/default") // only the first network namespace has it
	dir := t.TempDir()
	limits := map[string][2]string{ // before, after
		"net/ipv4/neigh/default/gc_thresh1": {"128", "4096"},
		"net/ipv4/neigh/default/gc_thresh2": {"8192", "8192"},
		"net/ipv4/neigh/default/gc_thresh3": {"65536", "65536"},
		"fs/inotify/max_user_instances":     {"128", "1024"},
		"fs/inotify/max_user_watches":       {"1048576", "1048576"},
	}
	for name, v := range limits {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(v[0]+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := exec.Command("systemd/raise-limits", dir).CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("%v: %s", err, out)
	}
	for name, v := range limits {
		if now, err := os.ReadFile(filepath.Join(dir, name)); err != nil || strings.TrimSpace(string(now)) != v[1] {
			t.Errorf("%s was %s and is %s (%v), want %s", name, v[0], now, err, v[1])
		}
		if _, err := os.Stat("/proc/sys/" + name); err != nil {
			t.Errorf("the kernel has no %s", name)
		}
	}
}
