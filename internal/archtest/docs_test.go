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

// root is this repository.
const root = "../.."

var (
	mdLink    = regexp.MustCompile(`\]\(([^()\s]+)\)`)
	mdHeading = regexp.MustCompile(`^#{1,6} +(.*)$`)
	quoted    = regexp.MustCompile("`([^`\n]+)`")
	isTest    = regexp.MustCompile(`^Test[A-Z]\w*$`)
	inSource  = regexp.MustCompile(`^(agent|api|cmd|docs|events|integration|internal|ipam|netsetup|packaging|raftstore|routes|testdata)/[\w./-]+$`)
	isMetric  = regexp.MustCompile(`^stellar_[a-z_]+$`)
	makeCall  = regexp.MustCompile(`(?:^|\W)make ([a-z-]+)`)
	navEntry  = regexp.MustCompile(`: *([\w./-]+\.md)$`)
)

// document is a Markdown file, without what stands in its fenced blocks.
type document struct {
	path    string // from the root
	lines   []string
	fenced  []string
	anchors []string
}

func readDocument(t *testing.T, path string) document {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, path))
	if err != nil {
		t.Fatal(err)
	}
	return parseDocument(t, path, string(text))
}

func parseDocument(t *testing.T, path, text string) document {
	t.Helper()
	d := document{path: path}
	fence := false
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		switch {
		case strings.HasPrefix(strings.TrimSpace(line), "```"):
			fence = !fence
		case fence:
			d.fenced = append(d.fenced, line)
		default:
			d.lines = append(d.lines, line)
			if m := mdHeading.FindStringSubmatch(line); m != nil {
				if a := anchor(m[1], false); a == anchor(m[1], true) {
					d.anchors = append(d.anchors, a)
				}
			}
		}
	}
	if fence {
		t.Errorf("%s: a fenced block has no end", path)
	}
	return d
}

// anchor is what a heading is linked by: as GitHub makes it, or as MkDocs does, which
// makes one hyphen of several.
func anchor(heading string, mkdocs bool) string {
	var b strings.Builder
	for _, r := range strings.ToLower(heading) {
		switch {
		case r == ' ', r == '-':
			b.WriteByte('-')
		case r == '_', r >= '0' && r <= '9', r >= 'a' && r <= 'z':
			b.WriteRune(r)
		}
	}
	if mkdocs {
		return regexp.MustCompile(`-+`).ReplaceAllString(b.String(), "-")
	}
	return b.String()
}

// documents returns all Markdown of the repository by path: what is in docs, the
// files beside go.mod, the examples' pages, and testdata/README.md.
func documents(t *testing.T) map[string]document {
	t.Helper()
	all := map[string]document{proofsPage: readDocument(t, proofsPage)}
	top, err := filepath.Glob(filepath.Join(root, "*.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range top {
		all[filepath.Base(path)] = readDocument(t, filepath.Base(path))
	}
	for _, dir := range []string{"docs", "examples"} {
		err := fs.WalkDir(os.DirFS(root), dir, func(path string, _ fs.DirEntry, err error) error {
			if err == nil && strings.HasSuffix(path, ".md") {
				all[path] = readDocument(t, path)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if len(all) < 10 {
		t.Fatalf("%d documents", len(all))
	}
	return all
}

// isInternal reports whether a page describes Stellar's internals.
func isInternal(path string) bool { return strings.HasPrefix(path, "docs/internals/") }

// isForUsers reports whether a document belongs to the manual.
func isForUsers(path string) bool {
	return !isInternal(path) && path != "CONTRIBUTING.md" && path != proofsPage
}

// TestDocumentLinks: each relative link leads to a file, and to a heading of it. A page
// of docs links to pages and images of docs only: as a site it has nothing else. The manual
// needs no page of the internals.
func TestDocumentLinks(t *testing.T) {
	t.Parallel()
	all := documents(t)
	links := 0
	for path, d := range all {
		for _, line := range d.lines {
			for _, m := range mdLink.FindAllStringSubmatch(line, -1) {
				to, head, _ := strings.Cut(m[1], "#")
				if strings.Contains(to, "://") || strings.HasPrefix(to, "mailto:") {
					continue
				}
				links++
				target := path
				if to != "" {
					target = filepath.Join(filepath.Dir(path), to)
				}
				page, ok := all[target]
				switch _, err := os.Stat(filepath.Join(root, target)); {
				case err != nil:
					t.Errorf("%s: the link to %s leads nowhere", path, m[1])
				case strings.HasPrefix(target, "docs/images/"):
				case isForUsers(path) && isInternal(target):
					t.Errorf("%s is for users, and links to %s: state the fact in the manual", path, target)
				case strings.HasPrefix(path, "docs/") && (!ok || !strings.HasPrefix(target, "docs/")):
					t.Errorf("%s: %s is no page of docs, name it without a link", path, m[1])
				case head != "" && !slices.Contains(page.anchors, head):
					t.Errorf("%s: %s has no heading #%s", path, target, head)
				}
			}
		}
	}
	if links < 50 {
		t.Errorf("%d links: the pages are not read", links)
	}
}

// TestDocumentNavigation: mkdocs.yml names each page of the manual once, and nothing else.
func TestDocumentNavigation(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(filepath.Join(root, "mkdocs.yml"))
	if err != nil {
		t.Fatal(err)
	}
	var nav []string
	for line := range strings.Lines(string(text)) {
		if m := navEntry.FindStringSubmatch(strings.TrimSpace(line)); m != nil {
			if slices.Contains(nav, m[1]) {
				t.Errorf("mkdocs.yml names %s twice", m[1])
			}
			nav = append(nav, m[1])
		}
	}
	for path := range documents(t) {
		page, ok := strings.CutPrefix(path, "docs/")
		if ok && isForUsers(path) && !slices.Contains(nav, page) {
			t.Errorf("mkdocs.yml does not lead to docs/%s: add it to nav, with the title that readers look for", page)
		}
	}
	for _, page := range nav {
		if _, err := os.Stat(filepath.Join(root, "docs", page)); err != nil {
			t.Errorf("mkdocs.yml names docs/%s, which is not there", page)
		}
		if isInternal("docs/" + page) {
			t.Errorf("mkdocs.yml names docs/%s, but the menu is only for users", page)
		}
	}
}

// TestDocumentsNameWhatIs: tests, files of the repository, metrics and targets of make
// that a document names exist.
func TestDocumentsNameWhatIs(t *testing.T) {
	t.Parallel()
	tests := testsInCI(t)
	makefile, err := os.ReadFile(filepath.Join(root, "Makefile"))
	if err != nil {
		t.Fatal(err)
	}
	metrics := sources(t, "agent", "internal", "raftstore", "routes")
	for path, d := range documents(t) {
		text := strings.Join(d.lines, "\n")
		for _, name := range quotedIn(text, isTest) {
			if _, exists := tests[name]; !exists {
				t.Errorf("%s: there is no %s", path, name)
			}
		}
		for _, name := range quotedIn(text, inSource) {
			if found, err := filepath.Glob(filepath.Join(root, name)); err != nil || len(found) == 0 {
				t.Errorf("%s: there is no %s", path, name)
			}
		}
		for _, name := range quotedIn(text, isMetric) {
			if !strings.Contains(metrics, `"`+name+`"`) {
				t.Errorf("%s: there is no metric %s", path, name)
			}
		}
		calls := strings.Join(d.fenced, "\n")
		for _, m := range quoted.FindAllStringSubmatch(text, -1) {
			if strings.HasPrefix(m[1], "make ") || strings.HasPrefix(m[1], "sudo make ") {
				calls += "\n" + m[1]
			}
		}
		for _, m := range makeCall.FindAllStringSubmatch(calls, -1) {
			if !strings.Contains(string(makefile), "\n"+m[1]+":") {
				t.Errorf("%s: make has no target %s", path, m[1])
			}
		}
	}
}

// quotedIn returns the texts in backticks that match like.
func quotedIn(text string, like *regexp.Regexp) (names []string) {
	for _, m := range quoted.FindAllStringSubmatch(text, -1) {
		if like.MatchString(m[1]) && !slices.Contains(names, m[1]) {
			names = append(names, m[1])
		}
	}
	return names
}

// sources returns what stands in the Go files below some directories, tests left out.
func sources(t *testing.T, dirs ...string) string {
	t.Helper()
	var all strings.Builder
	for _, dir := range dirs {
		err := filepath.WalkDir(filepath.Join(root, dir), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			text, err := os.ReadFile(path)
			all.Write(text)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all.String()
}

// TestReadmeNamesGo: README asks for the Go that go.mod needs.
func TestReadmeNamesGo(t *testing.T) {
	t.Parallel()
	mod, err := os.ReadFile(filepath.Join(root, "go.mod"))
	if err != nil {
		t.Fatal(err)
	}
	need := regexp.MustCompile(`(?m)^go (\S+)$`).FindSubmatch(mod)
	if need == nil {
		t.Fatal("go.mod names no Go")
	}
	if text := strings.Join(readDocument(t, "README.md").lines, " "); !strings.Contains(text, "Go "+string(need[1])+" or newer") {
		t.Errorf("README.md does not ask for Go %s or newer", need[1])
	}
}
