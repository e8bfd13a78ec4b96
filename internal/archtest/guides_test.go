package archtest

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// linkedPages returns the pages that lines of a document in dir link to, by their path from the root.
func linkedPages(dir string, lines []string) (pages []string) {
	for _, m := range mdLink.FindAllStringSubmatch(strings.Join(lines, "\n"), -1) {
		if to, _, _ := strings.Cut(m[1], "#"); strings.HasSuffix(to, ".md") {
			pages = append(pages, filepath.Join(dir, to))
		}
	}
	return pages
}

// readmeSection returns the part of the README below the second-level heading that begins with title.
func readmeSection(t *testing.T, title string) document {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(text), "\n## "+title)
	if !found {
		t.Fatalf("README.md has no section %q", title)
	}
	section, _, _ := strings.Cut(rest, "\n## ")
	return parseDocument(t, "README.md", section)
}

// TestReadmeQuotesGuides checks that each command of the README's examples is also in their guides, with or without sudo.
// The integration tests run the examples and the guides, and the tests of packaging run the installation.
func TestReadmeQuotesGuides(t *testing.T) {
	t.Parallel()
	// The LAN guide's client fetches nerdctl's container, which the README does not start.
	normalize := strings.NewReplacer("sudo stellar ", "stellar ", "client wget -qO- http://web", "client wget -qO- http://api").Replace
	installation := readDocument(t, "docs/installation.md").fenced
	for title, guide := range map[string]string{"From your homelab": "docs/homelab.md", "Three machines on a LAN": "docs/lan.md"} {
		known := map[string]bool{}
		for _, command := range slices.Concat(installation, readDocument(t, guide).fenced) {
			known[normalize(command)] = true
		}
		for _, command := range readmeSection(t, title).fenced {
			isComment := strings.HasPrefix(command, "#")
			if !isComment && !known[normalize(command)] {
				t.Errorf("%s lacks the README's %q", guide, command)
			}
		}
	}
}

// TestIndex checks that an index leads to every page. The internals have their own, because no user page links to them.
func TestIndex(t *testing.T) {
	t.Parallel()
	listed := slices.Concat(
		linkedPages("docs", readDocument(t, "docs/index.md").lines),
		linkedPages("docs/internals", readDocument(t, "docs/internals/index.md").lines))
	for path := range documents(t) {
		isIndex := path == "docs/index.md" || path == "docs/internals/index.md"
		if strings.HasPrefix(path, "docs/") && !isIndex && !slices.Contains(listed, path) {
			t.Errorf("no index lists %s", path)
		}
	}
}
