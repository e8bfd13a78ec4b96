package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

// lintCheckout makes a repository for lint.sh, in which line 2 of old.go has changed since the base commit, and
// untracked.go is new. Its golangci-lint prints FINDINGS and exits with STATUS.
const lintCheckout = `
git init -q .
printf 'one\ntwo\nthree\n' >old.go
git add old.go
git -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false commit -qm base
printf 'one\nchanged\nthree\n' >old.go
echo new >untracked.go
mkdir -p packaging "$2"
sed "s/^base=.*/base=$(git rev-parse HEAD)/" "$1" >packaging/lint.sh
printf '#!/bin/sh\necho "$FINDINGS"\nexit "$STATUS"\n' >"$2/golangci-lint"
chmod +x "$2/golangci-lint"`

// TestLintFindingsInOldLines checks that lint.sh ignores only errcheck and errorlint, and only in old lines.
func TestLintFindingsInOldLines(t *testing.T) {
	t.Parallel()
	need.Programs(t, "git", "bash")
	script, err := filepath.Abs("lint.sh")
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(script)
	if err != nil {
		t.Fatal(err)
	}
	version := regexp.MustCompile(`(?m)^golangci_version=(.*)$`).FindSubmatch(text)[1]
	dir := t.TempDir()
	setUp := exec.Command("bash", "-ec", lintCheckout, "bash", script, ".cache/golangci-lint-"+string(version)+"/bin")
	setUp.Dir = dir
	if out, err := setUp.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, tt := range []struct {
		name, findings, status string
		wantFailure            bool
	}{
		{"no finding", "", "0", false},
		{"errcheck in an old line", "old.go:1:2: unchecked (errcheck)", "0", false},
		{"errorlint in an old line", "old.go:3:2: not wrapped (errorlint)", "0", false},
		{"errcheck in a changed line", "old.go:2:2: unchecked (errcheck)", "0", true},
		{"errcheck in an untracked file", "untracked.go:1:2: unchecked (errcheck)", "0", true},
		{"staticcheck in an old line", "old.go:1:2: SA4006: never used (staticcheck)", "0", true},
		{"govet in an old line", "old.go:1:2: printf: wrong type (govet)", "0", true},
		{"golangci-lint fails", "", "3", true},
	} {
		lint := exec.Command("bash", filepath.Join(dir, "packaging/lint.sh"), "golangci")
		lint.Env = append(os.Environ(), "FINDINGS="+tt.findings, "STATUS="+tt.status)
		out, err := lint.CombinedOutput()
		if failed := err != nil; failed != tt.wantFailure || failed && !strings.Contains(string(out), tt.findings) {
			t.Errorf("%s: error %v, want failure %t:\n%s", tt.name, err, tt.wantFailure, out)
		}
	}
}
