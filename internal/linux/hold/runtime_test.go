//go:build release

package hold

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// TestCrun: a container of crun is held as well. Debian's crun 1.8.1 refuses cgroups
// in hybrid mode, so the test runs itself again where the unified hierarchy is not
// mounted; and it refuses the specifications that containerd 2.x writes ("unknown
// version specified"), so it runs under 1.6 alone.
func TestCrun(t *testing.T) {
	testx.NeedContainerd(t, testx.V1)
	need.Programs(t, "crun", "unshare", "sh", "mount", "umount")
	const inside = "HOLD_TEST_CRUN"
	if os.Getenv(inside) == "" {
		cmd := exec.Command("unshare", "-m", "sh", "-c", `! umount /sys/fs/cgroup/unified 2>/dev/null || mount -t tmpfs none /sys/fs/cgroup/unified; exec "$0" "$@"`, os.Args[0], "-test.run=^TestCrun$", "-test.v")
		cmd.Env = append(os.Environ(), inside+"=1")
		out, err := cmd.CombinedOutput()
		t.Logf("%s", out)
		if err != nil || !strings.Contains(string(out), "--- PASS: TestCrun") {
			t.Fatalf("with crun: %v", err)
		}
		return
	}
	c, state := startContainerd(t, testx.V1)
	// crun takes what is in place of the unified hierarchy for one, and leaves files there.
	t.Cleanup(func() {
		os.RemoveAll(filepath.Join("/sys/fs/cgroup/unified", strings.ReplaceAll(strings.Trim(c.Dir, "/"), "/", "-")))
	})
	holdBurst(t, c, state, "crun", 10)
}
