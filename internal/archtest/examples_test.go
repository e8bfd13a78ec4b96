package archtest

import (
	"encoding/json"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// TestReleasedExamplesCompile compiles the examples that the last release's manual has named, unchanged,
// against today's packages.
func TestReleasedExamplesCompile(t *testing.T) {
	t.Parallel()
	need.Checkout(t)
	const release = "17c3baa8"
	top, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	// With an explicit directory git accepts a checkout of another user.
	gitDir := "--git-dir=" + filepath.Join(top, ".git")
	if exec.Command("git", gitDir, "cat-file", "-e", release+"^{commit}").Run() != nil {
		t.Skipf("needs release commit %s: use a git clone; in a shallow one run `git fetch --unshallow`", release)
	}
	// An overlay adds each example as an ordinary package, so that the build links nothing.
	dir, files := t.TempDir(), map[string]string{}
	var packages []string
	for _, name := range []string{"api/client/example_test.go", "events/example_test.go", "ipam/example_test.go"} {
		source, err := exec.Command("git", gitDir, "show", release+":"+name).Output()
		if err != nil {
			t.Fatalf("read %s: %v", name, err)
		}
		saved := filepath.Join(dir, strings.ReplaceAll(name, "/", "-"))
		if err := os.WriteFile(saved, source, 0o600); err != nil {
			t.Fatal(err)
		}
		pkg := path.Join("released", path.Dir(name))
		files[filepath.Join(top, pkg, strings.Replace(path.Base(name), "_test.go", ".go", 1))] = saved
		packages = append(packages, "./"+pkg)
	}
	overlay, err := json.Marshal(map[string]any{"Replace": files})
	if err != nil {
		t.Fatal(err)
	}
	overlayFile := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(overlayFile, overlay, 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{"build", "-C", top, "-buildvcs=false", "-trimpath", "-tags", testx.BuildTags, "-overlay", overlayFile}
	if out, err := exec.Command("go", append(args, packages...)...).CombinedOutput(); err != nil {
		t.Errorf("the examples of %s do not compile: %v\n%s", release, err, out)
	}
}
