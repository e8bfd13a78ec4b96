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
	"!race":              true,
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
		if tagsInCI[file.tags] {
			packages[filepath.Dir(file.path)] += file.text
		}
	}
	for dir, text := range packages {
		if start := startsCompiler.FindString(text); start != "" && !strings.Contains(text, "need.Checkout(") {
			t.Errorf("the tests of %s have %s…): call need.Checkout", dir, start)
		}
	}
}

// TestPromisesAreProven checks that each promise of docs/internals/reliability.md has a row in proofsPage, and that CI runs a
// test of that row. TestDocumentsNameWhatIs checks that the row's other tests exist.
func TestPromisesAreProven(t *testing.T) {
	t.Parallel()
	var promised []string
	for _, row := range rowsBelow(t, "docs/internals/reliability.md", "| no. |") {
		promised = append(promised, firstCell(row))
	}
	proven := provenInCI(t, "| promise |")
	slices.Sort(promised)
	slices.Sort(proven)
	if !slices.Equal(promised, proven) {
		t.Errorf("docs/internals/reliability.md promises\n%v\nbut %s has rows for\n%v", promised, proofsPage, proven)
	}
}

// TestProtectionsAreProven checks that each section of docs/security.md has rows in proofsPage, and that CI runs a test
// of each row. A row names its section by the heading, or continues the section above it.
func TestProtectionsAreProven(t *testing.T) {
	t.Parallel()
	sections := provenInCI(t, "| section |")
	var proven []string
	for _, section := range sections {
		if section != "" {
			proven = append(proven, anchor(section, false))
		}
	}
	promisesNothing := func(heading string) bool { return heading == "security" || heading == "what-remains-possible" }
	promised := slices.DeleteFunc(readDocument(t, "docs/security.md").anchors, promisesNothing)
	if !slices.Equal(promised, proven) {
		t.Errorf("docs/security.md has the sections\n%v\nbut %s has rows for\n%v", promised, proofsPage, proven)
	}
}

// provenInCI returns the first cell of each row of a table in proofsPage. It fails the test for a row of which CI runs no test.
func provenInCI(t *testing.T, head string) (names []string) {
	t.Helper()
	inCI := testsInCI(t)
	for _, row := range rowsBelow(t, proofsPage, head) {
		names = append(names, firstCell(row))
		if !slices.ContainsFunc(quotedIn(row, isTest), func(test string) bool { return inCI[test] }) {
			t.Errorf("CI runs no test of this row: %s", row)
		}
	}
	return names
}

// rowsBelow returns the rows of a page's tables whose head begins with head.
func rowsBelow(t *testing.T, path, head string) (rows []string) {
	t.Helper()
	reading := false
	for _, line := range readDocument(t, path).lines {
		switch {
		case !strings.HasPrefix(line, "|"):
			reading = false
		case strings.HasPrefix(line, head):
			reading = true
		case reading && !strings.HasPrefix(line, "|---"):
			rows = append(rows, line)
		}
	}
	if len(rows) == 0 {
		t.Fatalf("%s has no table that begins with %q", path, head)
	}
	return rows
}

func firstCell(row string) string { return strings.TrimSpace(strings.Split(row, "|")[1]) }
