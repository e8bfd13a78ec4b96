package packaging

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/testx/need"
)

// TestWorkflowStages: GitHub's workflow runs the make targets that .ci/run does, and no others.
func TestWorkflowStages(t *testing.T) {
	t.Parallel()
	local := wordsOf(t, "../.ci/run", `(?m)^ *stage .*make ([a-z-]+)`)
	workflow := wordsOf(t, "../.github/workflows/ci.yml", `(?m)^ +stage: \[(.*)\]$|CI=true make ([a-z-]+)$`)
	if len(local) == 0 || !slices.Equal(local, workflow) {
		t.Errorf(".ci/run has the stages %q, and the workflow %q", local, workflow)
	}
}

// TestCIRunsEachPackageOnce checks that in CI `make test` and `make test-race` together run the packages of a user's
// `make test`.
func TestCIRunsEachPackageOnce(t *testing.T) {
	t.Parallel()
	need.Programs(t, "make")
	need.Checkout(t)
	plain, raced := packagesOf(t, "CI=true", "test-packages"), packagesOf(t, "CI=true", "race-packages")
	if !slices.Contains(raced, "stellar.io/stellar/agent") {
		t.Errorf("the agent starts goroutines, but the race detector runs only %q", raced)
	}
	inCI := slices.Sorted(slices.Values(slices.Concat(plain, raced)))
	if all := packagesOf(t, "CI=", "test-packages"); !slices.Equal(inCI, all) {
		t.Errorf("the packages differ (-make test +CI):\n%s", cmp.Diff(all, inCI))
	}
}

// packagesOf returns the sorted packages that make would test with the given arguments.
func packagesOf(t *testing.T, args ...string) []string {
	t.Helper()
	cmd := exec.Command("make", append([]string{"--dry-run", "--directory", ".."}, args...)...)
	// The make that has started this test must not pass on its flags and variables.
	cmd.Env = append(os.Environ(), "MAKEFLAGS=")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	packages := regexp.MustCompile(`stellar\.io/stellar/\w\S*`).FindAllString(string(out), -1)
	slices.Sort(packages)
	return slices.Compact(packages)
}

// wordsOf returns the sorted words that the groups of pattern match in a file.
func wordsOf(t *testing.T, file, pattern string) (words []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1) {
		words = append(words, strings.Fields(strings.ReplaceAll(strings.Join(match[1:], " "), ",", " "))...)
	}
	slices.Sort(words)
	return words
}
