package archtest

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// proofsPage says which tests prove each promise and each protection.
const proofsPage = "testdata/README.md"

var (
	testFunc       = regexp.MustCompile(`(?m)^func (Test\w*)\(\w+ \*testing\.T\)`)
	buildTags      = regexp.MustCompile(`(?m)^//go:build (.*)$`)
	startsCompiler = regexp.MustCompile(`exec\.Command(Context)?\(([\w.()]+, )?"(go|make)"`)
)

// tagsInCI lists the build constraints that a test file may have, and says whether CI runs such a file. The Makefile
// finds the files by these exact lines.
var tagsInCI = map[string]bool{
	"":                   true,
	"faults || release":  true,
	"release":            false,
	"kernels":            false,
	"release && kernels": false,
}

// testFile is a file of tests in any package.
type testFile struct {
	path  string // from the root
	text  string
	tags  string // its build constraint
	tests []string
}

func testFiles(t *testing.T) (files []testFile) {
	t.Helper()
	tree := os.DirFS(root)
	err := fs.WalkDir(tree, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && path != "." && strings.HasPrefix(entry.Name(), "."):
			return fs.SkipDir
		case !strings.HasSuffix(path, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(tree, path)
		file := testFile{path: path, text: string(text)}
		if m := buildTags.FindStringSubmatch(file.text); m != nil {
			file.tags = m[1]
		}
		for _, m := range testFunc.FindAllStringSubmatch(file.text, -1) {
			file.tests = append(file.tests, m[1])
		}
		files = append(files, file)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// testsInCI returns the name of each test of all packages, and whether CI runs a test of that name.
func testsInCI(t *testing.T) map[string]bool {
	t.Helper()
	tests := map[string]bool{}
	for _, file := range testFiles(t) {
		for _, name := range file.tests {
			tests[name] = tests[name] || tagsInCI[file.tags]
		}
	}
	return tests
}

// TestEveryTestHasATarget checks that no test has build tags that the Makefile does not look for.
func TestEveryTestHasATarget(t *testing.T) {
	t.Parallel()
	for _, file := range testFiles(t) {
		if _, known := tagsInCI[file.tags]; !known && len(file.tests) > 0 {
			t.Errorf("%s: no target of make runs the tests with the tags %q", file.path, file.tags)
		}
	}
}

// TestFeatureTestsExist: `go test -run` ignores a name that matches nothing.
func TestFeatureTestsExist(t *testing.T) {
	t.Parallel()
	var untagged []string
	for _, file := range testFiles(t) {
		if filepath.Dir(file.path) == "integration" && file.tags == "" {
			untagged = append(untagged, file.tests...)
		}
	}
	for _, line := range readDocument(t, "integration/testdata/features.txt").lines {
		name, _, _ := strings.Cut(line, " ")
		if name != "" && name != "#" && !slices.Contains(untagged, name) {
			t.Errorf("features.txt names %s, which is no test of ./integration without a build tag", name)
		}
	}
}

// TestCachedResultsFollowTheCheckout: Go's test cache does not see what a child process reads. So a package whose tests
// start go or make must call need.Checkout, or `make test` would keep its result after a change.
func TestCachedResultsFollowTheCheckout(t *testing.T) {
	t.Parallel()
	packages := map[string]string{}
	for _, file := range testFiles(t) {
		if file.tags == "" {
			packages[filepath.Dir(file.path)] += file.text
		}
	}
	for dir, text := range packages {
		if start := startsCompiler.FindString(text); start != "" && !strings.Contains(text, "need.Checkout(") {
			t.Errorf("the tests of %s have %s…): call need.Checkout", dir, start)
		}
	}
}

// TestPromisesAreProven checks that each promise of docs/reliability.md has a row in proofsPage, and that CI runs a
// test of that row. TestDocumentsNameWhatIs checks that the row's other tests exist.
func TestPromisesAreProven(t *testing.T) {
	t.Parallel()
	inCI := testsInCI(t)
	promises := rowsBelow(t, "docs/reliability.md", "| no. |")
	proofs := rowsBelow(t, proofsPage, "| promise |")
	for name := range promises {
		if proofs[name] == "" {
			t.Errorf("%s does not say what proves %s", proofsPage, name)
		}
	}
	for name, row := range proofs {
		if promises[name] == "" {
			t.Errorf("%s proves %s, which the manual does not promise", proofsPage, name)
		}
		tests := quotedIn(row, isTest)
		if slices.Contains([]string{"A1", "A2", "C1", "C2", "N1", "N4"}, name) {
			continue // Only the tag release has their tests.
		}
		if !slices.ContainsFunc(tests, func(test string) bool { return inCI[test] }) {
			t.Errorf("CI runs no test of %s: it has %v", name, tests)
		}
	}
}

// rowsBelow returns the rows of a page's tables whose head begins with head, by their first cell.
func rowsBelow(t *testing.T, path, head string) map[string]string {
	t.Helper()
	rows, reading := map[string]string{}, false
	for _, line := range readDocument(t, path).lines {
		switch {
		case !strings.HasPrefix(line, "|"):
			reading = false
		case strings.HasPrefix(line, head):
			reading = true
		case reading && !strings.HasPrefix(line, "|---"):
			name := strings.TrimSpace(strings.Split(line, "|")[1])
			if rows[name] != "" {
				t.Errorf("%s has two rows for %s", path, name)
			}
			rows[name] = line
		}
	}
	if len(rows) == 0 {
		t.Fatalf("%s has no table that begins with %q", path, head)
	}
	return rows
}
