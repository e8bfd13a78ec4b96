package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

const (
	// releaseCommit is the commit that counts as released (CONTRIBUTING.md, "Compatibility").
	releaseCommit = "17c3baa8"
	// With an explicit directory git accepts a checkout of another user.
	gitDirFlag = "--git-dir=../.git"
)

// releasedProgram returns the path of the last release's program. It skips the test in a checkout that lacks the commit.
func releasedProgram(t testing.TB) string {
	t.Helper()
	need.Root(t)
	need.Programs(t, "git", "tar")
	if exec.Command("git", gitDirFlag, "cat-file", "-e", releaseCommit+"^{commit}").Run() != nil {
		t.Skipf("needs release commit %s: use a git clone; in a shallow one run `git fetch --unshallow`", releaseCommit)
	}
	program, err := buildRelease()
	if err != nil {
		t.Fatal(err)
	}
	return program
}

// buildRelease builds the last release once for all tests, in the directory that TestMain removes.
var buildRelease = sync.OnceValues(func() (string, error) {
	source, err := os.MkdirTemp(programsDir, "release-")
	if err != nil {
		return "", err
	}
	archive, program := filepath.Join(source, "source.tar"), filepath.Join(source, "stellar")
	for _, args := range [][]string{
		{"git", gitDirFlag, "archive", "-o", archive, releaseCommit},
		{"tar", "-xf", archive, "-C", source},
		{"go", "build", "-C", source, "-buildvcs=false", "-trimpath", "-tags", testx.BuildTags, "-ldflags", "-w -X main.version=" + releaseCommit, "-o", program, "./cmd/stellar"},
	} {
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("%s: %w\n%s", cmd, err, out)
		}
	}
	return program, nil
})
