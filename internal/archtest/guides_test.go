package archtest

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// otherServer matches the uses of "server" that do not mean the rented machine: a program, or a role in Raft.
var otherServer = regexp.MustCompile(`(?i)\b(dns|name|game|git|mail|web|only|role) .?server|\bservers\b`)

// linkedPages returns the pages that lines of a document in dir link to, by their path from the root.
func linkedPages(dir string, lines []string) (pages []string) {
	for _, m := range mdLink.FindAllStringSubmatch(strings.Join(lines, "\n"), -1) {
		if to, _, _ := strings.Cut(m[1], "#"); strings.HasSuffix(to, ".md") {
			pages = append(pages, filepath.Join(dir, to))
		}
	}
	return pages
}

// TestGuides: the guides of the index end with what goes wrong, and are in the README.
func TestGuides(t *testing.T) {
	t.Parallel()
	index := readDocument(t, "docs/index.md").lines
	begin, end := slices.Index(index, "## Guides"), slices.Index(index, "## Reference")
	if begin < 0 || end < begin {
		t.Fatal("docs/index.md does not begin with the parts Guides and Reference")
	}
	readme, guides := linkedPages(".", readDocument(t, "README.md").lines), linkedPages("docs", index[begin:end])
	for _, path := range guides {
		guide := readDocument(t, path)
		if phrase := otherServer.FindString(strings.Join(guide.lines, " ")); phrase != "" {
			t.Errorf("%s says %q: in the guides, the server is the rented machine", path, phrase)
		}
		if !slices.Contains(readme, path) {
			t.Errorf("README.md does not link to the guide %s", path)
		}
		if !slices.Contains(guide.anchors, "if-it-goes-wrong") && !slices.Contains(guide.anchors, "common-causes") {
			t.Errorf("%s does not say what commonly goes wrong", path)
		}
	}
	if len(guides) == 0 {
		t.Error("docs/index.md lists no guides")
	}
}

// TestReadmeQuotesGuides checks that the README's commands for proxies also appear in the guides.
// The integration tests run the guides' commands.
func TestReadmeQuotesGuides(t *testing.T) {
	t.Parallel()
	var typed []string
	for _, path := range []string{"docs/guides/compose.md", "docs/proxy.md", "docs/guides/traefik.md"} {
		typed = append(typed, readDocument(t, path).fenced...)
	}
	for _, heading := range []string{"## A port of the server", "## Traefik's labels"} {
		for _, command := range commandsAfter(t, "README.md", heading) {
			if !slices.Contains(typed, command) {
				t.Errorf("no guide has the README's %q", command)
			}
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
