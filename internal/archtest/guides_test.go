package archtest

import (
	"os"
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

// guides returns the pages that the index lists as guides.
func guides(t *testing.T) (pages []document) {
	t.Helper()
	index := readDocument(t, "docs/index.md").lines
	begin, end := slices.Index(index, "## Guides"), slices.Index(index, "## Reference")
	if begin < 0 || end < begin {
		t.Fatal("docs/index.md does not begin with the parts Guides and Reference")
	}
	for _, path := range linkedPages("docs", index[begin:end]) {
		pages = append(pages, readDocument(t, path))
	}
	if len(pages) == 0 {
		t.Fatal("docs/index.md lists no guides")
	}
	return pages
}

// TestGuides checks that the README leads to the index, and that the guides of the index end with what goes wrong.
func TestGuides(t *testing.T) {
	t.Parallel()
	if !slices.Contains(linkedPages(".", readDocument(t, "README.md").lines), "docs/index.md") {
		t.Error("README.md does not link to docs/index.md, which lists the guides")
	}
	for _, guide := range guides(t) {
		if phrase := otherServer.FindString(strings.Join(guide.lines, " ")); phrase != "" {
			t.Errorf("%s says %q: in the guides, the server is the rented machine", guide.path, phrase)
		}
		if !slices.Contains(guide.anchors, "if-it-goes-wrong") && !slices.Contains(guide.anchors, "common-causes") {
			t.Errorf("%s does not say what commonly goes wrong", guide.path)
		}
	}
}

// internalTerm matches the terms that only the reference and the internals may use.
var internalTerm = regexp.MustCompile(`(?i)\b(managed|convert(s|ed|ing)?|conversions?|leases?|endpoints?|voters?|followers?|raft)\b`)

// foreignSettings deletes the settings of Traefik and WireGuard that are spelled like an internal term.
var foreignSettings = strings.NewReplacer("providers.docker.endpoint", "", "`Endpoint`", "")

// containerdGuide is for operators who administer Raft, and so uses Raft's terms.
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

// TestGuidesAvoidInternalTerms checks the text, the commands and the quoted output of the README's homelab and of the
// guides for it. The target of a link may contain such a term.
func TestGuidesAvoidInternalTerms(t *testing.T) {
	t.Parallel()
	homelab := slices.DeleteFunc(guides(t), func(d document) bool { return d.path == containerdGuide })
	for _, page := range append(homelab, readmeSection(t, "From your homelab")) {
		for _, line := range slices.Concat(page.lines, page.fenced) {
			visible := foreignSettings.Replace(mdLink.ReplaceAllString(line, "]"))
			if term := internalTerm.FindString(visible); term != "" {
				t.Errorf("%s uses the term %q; use the reader's words, or link to the reference: %s", page.path, term, line)
			}
		}
	}
}

// numberedPages returns the pages that the numbered list of a document links to, in order.
func numberedPages(d document) []string {
	item := regexp.MustCompile(`^\d+\. \[`)
	items := slices.DeleteFunc(slices.Clone(d.lines), func(line string) bool { return !item.MatchString(line) })
	return linkedPages(filepath.Dir(d.path), items)
}

// TestGuidesFormOnePath checks that each guide that the index numbers ends with a link to the next one.
func TestGuidesFormOnePath(t *testing.T) {
	t.Parallel()
	path := numberedPages(readDocument(t, "docs/index.md"))
	if len(path) < 2 {
		t.Fatalf("the index numbers only the guides %q", path)
	}
	for i, next := range path[1:] {
		lines := readDocument(t, path[i]).lines
		if last := lines[len(lines)-1:]; !slices.Contains(linkedPages(filepath.Dir(path[i]), last), next) {
			t.Errorf("the last line of %s does not lead to %s", path[i], next)
		}
	}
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

// TestFirstCommands checks that the README, both starting guides and the reference install Stellar with one command.
func TestFirstCommands(t *testing.T) {
	t.Parallel()
	const install = "curl -fsSL ADDRESS/install.sh | sudo sh"
	for _, path := range []string{"README.md", "docs/guides/existing-host.md", containerdGuide, "docs/installation.md"} {
		if !slices.Contains(readDocument(t, path).fenced, install) {
			t.Errorf("%s lacks the command %q", path, install)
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
