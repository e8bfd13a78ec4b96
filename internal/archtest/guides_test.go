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

const containerdGuide = "docs/guides/containerd.md"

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

// TestReadmeQuotesGuides checks that each command of the README's examples is also in their guides. The homelab's guides
// leave out sudo. The integration tests run the examples and the guides, except for the installation.
func TestReadmeQuotesGuides(t *testing.T) {
	t.Parallel()
	homelab := slices.Concat(readDocument(t, "docs/guides/existing-host.md").fenced, readDocument(t, "docs/proxy.md").fenced)
	for _, command := range readmeSection(t, "From your homelab").fenced {
		if !slices.Contains(homelab, strings.Replace(command, "sudo stellar ", "stellar ", 1)) {
			t.Errorf("neither guide has the README's %q", command)
		}
	}
	lan := readDocument(t, containerdGuide).fenced
	for _, command := range readmeSection(t, "Three machines on a LAN").fenced {
		if !slices.Contains(lan, strings.Replace(command, "client wget -qO- http://web", "client wget -qO- http://api", 1)) {
			t.Errorf("%s lacks the README's %q", containerdGuide, command)
		}
	}
}

// TestIndex: the index leads to every page. Decisions have an index of their own.
func TestIndex(t *testing.T) {
	t.Parallel()
	listed := slices.Concat(
		linkedPages("docs", readDocument(t, "docs/index.md").lines),
		linkedPages("docs/adr", readDocument(t, "docs/adr/index.md").lines))
	for path := range documents(t) {
		if strings.HasPrefix(path, "docs/") && path != "docs/index.md" && !slices.Contains(listed, path) {
			t.Errorf("docs/index.md does not list %s", path)
		}
	}
}
