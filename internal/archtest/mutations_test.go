//go:build release

package archtest

import (
	"os/exec"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

// TestMutationsApply: each patch applies to the working tree. `make test-mutations` checks that
// a test fails under it.
func TestMutationsApply(t *testing.T) {
	need.Programs(t, "git")
	for _, name := range mutations(t) {
		cmd := exec.Command("git", "apply", "--check", "testdata/mutations/"+name+".patch")
		cmd.Dir = root
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %s", name, out)
		}
	}
}
