package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

// TestKernelJobVerdict: a job passes only if all its tests ran and passed.
func TestKernelJobVerdict(t *testing.T) {
	t.Parallel()
	need.Programs(t, "bash")
	for _, tt := range []struct {
		name, console, want string
		passes              bool
	}{
		{"passed", "--- PASS: TestA (1s)\nkernels: status 0", "all well", true},
		{"failed", "--- FAIL: TestA (1s)\nkernels: status 1", "in: TestA", false},
		{"crashed", "Kernel panic", "in: the start of the machine", false},
		{"skipped", "--- SKIP: TestA (1s)\n--- PASS: TestB (1s)\nkernels: status 0", "skipped tests: TestA\n", false},
		{"subtest skipped", "--- PASS: TestA (1s)\n    --- SKIP: TestA/b (1s)\nkernels: status 0", "skipped tests: TestA/b\n", false},
		{"no match", "testing: warning: no tests to run\nPASS\nkernels: status 0", "matches no test", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			out, err := fakeKernelJob(t, tt.console).CombinedOutput()
			if (err == nil) != tt.passes || !strings.Contains(string(out), tt.want) {
				t.Errorf("error %v; want success %t and %q in:\n%s", err, tt.passes, tt.want, out)
			}
		})
	}
}

// fakeKernelJob returns a run of kernels.sh whose virtual machine only prints console.
// `make test-kernels` runs the script with QEMU.
func fakeKernelJob(t *testing.T, console string) *exec.Cmd {
	t.Helper()
	const script = `
mkdir -p packaging bin .cache/kernels/fake/lib/modules/1.0
touch .cache/kernels/fake/vmlinuz
cp "$0" packaging/
stub() { printf '#!/bin/sh\n%s\n' "$2" >"bin/$1"; chmod +x "bin/$1"; }
stub qemu-system-x86_64 'echo "$CONSOLE"'
stub uname 'echo x86_64'
stub cpio cat
stub modprobe true
stub busybox true
PATH=$PWD/bin:$PATH JOBS=main exec packaging/kernels.sh fake`
	source, err := filepath.Abs("kernels.sh")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "bash", "-euc", script, source)
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "CONSOLE="+console)
	return cmd
}
