package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

// TestBenchTargetsVerdict: `make bench-targets` passes only if every target was measured and met.
func TestBenchTargetsVerdict(t *testing.T) {
	t.Parallel()
	need.Programs(t, "make")
	need.Checkout(t)
	makefile, err := filepath.Abs("../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name, body, want string
		passes           bool
	}{
		{"met", "", "BenchmarkTargetA/v2", true},
		{"missed", "b.Fail()", "--- FAIL: BenchmarkTargetA/v2", false},
		{"skipped", "b.SkipNow()", "these targets were skipped", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			source := `package a; import "testing"` + "\n" +
				`func BenchmarkTargetA(b *testing.B) { b.Run("v2", func(b *testing.B) {` + tt.body + `}) }`
			for name, text := range map[string]string{"go.mod": "module a", "a_test.go": source} {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			cmd := exec.CommandContext(t.Context(), "make", "-C", dir, "-f", makefile, "-o", "root", "-o", "bench-deps", "FOUND=go", "bench-targets")
			cmd.Env = append(os.Environ(), "MAKEFLAGS=")
			out, err := cmd.CombinedOutput()
			if (err == nil) != tt.passes || !strings.Contains(string(out), tt.want) {
				t.Errorf("error %v; want success %t and %q in:\n%s", err, tt.passes, tt.want, out)
			}
		})
	}
}
