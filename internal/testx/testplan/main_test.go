package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

// writeModule creates the module m with the given files, and returns its root.
func writeModule(t *testing.T, files map[string]string) string {
	t.Helper()
	need.Programs(t, "go", "sh")
	root := t.TempDir()
	writeFile(t, root, "go.mod", "module m\n\ngo 1.26\n")
	for path, content := range files {
		writeFile(t, root, path, content)
	}
	return root
}

func writeFile(t *testing.T, root, path, content string) {
	t.Helper()
	path = filepath.Join(root, path)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
}

// fakeGoTest stands for packaging/gotest.sh. A package passes unless the file .cache/failing names it.
const fakeGoTest = `
status=0
for package; do
	echo "ran ${package#m/}"
	action=pass
	if grep -qsx "$package" .cache/failing; then action=fail status=1; fi
	printf '{"Action":"pass","Package":"%s","Test":"TestOne"}\n{"Action":"%s","Package":"%s"}\n' "$package" $action "$package" >>"$STELLAR_TEST_EVENTS"
done
exit $status`

// runTests returns the packages that testplan runs, and its whole output.
func runTests(root, verb string) (ran, output string, err error) {
	var out strings.Builder
	err = run(root, []string{verb, "./...", "--", "sh", "-c", fakeGoTest, "sh"}, &out)
	var packages []string
	for line := range strings.Lines(out.String()) {
		if name, ok := strings.CutPrefix(strings.TrimSpace(line), "ran "); ok {
			packages = append(packages, name)
		}
	}
	return strings.Join(packages, " "), out.String(), err
}

func TestChangeReachesItsPackages(t *testing.T) {
	t.Parallel()
	root := writeModule(t, map[string]string{
		"lib/lib.go":                   `package lib`,
		"lib/lib_test.go":              `package lib`,
		"app/app.go":                   `package app; import _ "m/lib"`,
		"app/app_test.go":              `package app; const page = "../docs/app/%s.md"`,
		"cmd/tool/main.go":             `package main; import _ "m/app"`,
		"builder/builder_test.go":      `package builder; const programs = "m/cmd/"`,
		"internal/testx/testx.go":      `package testx; var probe = "./" + "internal/testx/probe"`,
		"internal/testx/probe/main.go": `package main`,
		"node/node_test.go":            `package node_test; import _ "m/internal/testx"`,
		"tree/tree_test.go":            `package tree; var root = filepath.Join("..", name)`,
		"manual/manual_test.go":        `package manual; var page = filepath.Join("..", "docs", "cli.md")`,
	})
	for _, step := range []struct{ file, content, want string }{
		{"README.md", "first run", "app builder lib manual node tree"},
		{"README.md", "first run", ""},
		{"bin/program", "output", ""},
		{"README.md", "changed", "tree"},
		{"lib/lib.go", "package lib // changed", "app builder lib tree"},
		{"lib/page/embedded.html", "new", "app builder lib tree"},
		{"lib/lib_test.go", "package lib // changed", "lib tree"},
		{"lib/testdata/want.golden", "new", "lib tree"},
		{"docs/app/usage.md", "new", "app tree"},
		{"docs/cli.md", "new", "manual tree"},
		{"cmd/tool/main.go", "package main", "builder tree"},
		{"internal/testx/probe/main.go", "package main // changed", "node tree"},
		{"Makefile", "new", "app builder lib manual node tree"},
	} {
		writeFile(t, root, step.file, step.content)
		if got, _, err := runTests(root, "changed"); err != nil || got != step.want {
			t.Errorf("after writing %s: ran %q, %v; want %q", step.file, got, err, step.want)
		}
	}
}

func TestOnlyAPassIsRecorded(t *testing.T) {
	root := writeModule(t, map[string]string{"a/a_test.go": "package a", "b/b_test.go": "package b", ".cache/failing": "m/b\n"})
	if ran, _, err := runTests(root, "changed"); err == nil || ran != "a b" {
		t.Fatalf("with a failing package: ran %q, %v; want both packages and an error", ran, err)
	}
	writeFile(t, root, ".cache/failing", "")
	ran, output, err := runTests(root, "changed")
	if err != nil || ran != "b" {
		t.Errorf("after the failure: ran %q, %v; want b", ran, err)
	}
	if !strings.Contains(output, "ALL=1` runs all): a\n") {
		t.Errorf("the output does not name the skipped package:\n%s", output)
	}
	if ran, _, err := runTests(root, "all"); err != nil || ran != "a b" {
		t.Errorf("all: ran %q, %v; want both packages", ran, err)
	}
	t.Setenv("RAPID_SEED", "another seed")
	if ran, _, err := runTests(root, "changed"); err != nil || ran != "a b" {
		t.Errorf("with another seed: ran %q, %v; want both packages", ran, err)
	}
}

// TestSkippedTestsAreNamed checks that a skipped test is named until it has run, and that its package runs again once a
// missing program has been unpacked.
func TestSkippedTestsAreNamed(t *testing.T) {
	t.Parallel()
	root := writeModule(t, map[string]string{"a/a_test.go": `package a

import (
	"os"
	"testing"
)

func TestProxy(t *testing.T) {
	t.Log("looking for the proxy")
	if _, err := os.Stat("../.cache/proxy/root"); err != nil {
		t.Skip("needs a proxy")
	}
}`})
	skippedAfterRun := func() string {
		t.Helper()
		const goTest = `go test -json -vet=off "$@" >"$STELLAR_TEST_EVENTS"`
		var out strings.Builder
		if err := run(root, []string{"changed", "./...", "--", "sh", "-c", goTest, "sh"}, &out); err != nil {
			t.Fatal(err, out.String())
		}
		out.Reset()
		if err := run(root, []string{"skipped"}, &out); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	const want = "These tests did not run on this machine:\n  a TestProxy: needs a proxy\n"
	for _, when := range []string{"the first run", "a run without changes"} {
		if got := skippedAfterRun(); got != want {
			t.Errorf("after %s: %q, want %q", when, got, want)
		}
	}
	writeFile(t, root, ".cache/proxy/root/program", "")
	if got := skippedAfterRun(); got != "" {
		t.Errorf("with the proxy: %q, want nothing", got)
	}
}
