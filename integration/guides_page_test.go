package integration

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// tutorialStep is a block of commands in a guide.
type tutorialStep struct {
	where  string // the machine to run on, such as "at home", taken from the block's opening comment
	script string
	output string // the expected output, taken from an optional ```text block after the commands
}

// inFile is the value of tutorialStep.where for a code block that holds file content, such as YAML, and not commands.
const inFile = "in a file"

func readGuide(t testing.TB, name string) []tutorialStep {
	t.Helper()
	return parseSteps(t, readPage(t, name))
}

// readSection returns the steps below the second-level heading that begins with title.
func readSection(t testing.TB, name, title string) []tutorialStep {
	t.Helper()
	_, rest, _ := strings.Cut(readPage(t, name), "\n## "+title)
	section, _, _ := strings.Cut(rest, "\n## ")
	steps := parseSteps(t, section)
	if len(steps) == 0 {
		t.Fatalf("docs/%s has no steps below the heading %q", name, title)
	}
	return steps
}

// readSteps is readSection for a test that picks the steps by their position. The section must have count steps.
func readSteps(t testing.TB, name, title string, count int) []tutorialStep {
	t.Helper()
	steps := readSection(t, name, title)
	if len(steps) != count {
		t.Fatalf("the test types %d steps of the section %q in docs/%s, which has these: %+v", count, title, name, steps)
	}
	return steps
}

func readPage(t testing.TB, name string) string {
	t.Helper()
	page, err := os.ReadFile("../docs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

func parseSteps(t testing.TB, page string) (steps []tutorialStep) {
	t.Helper()
	examples, err := filepath.Abs("../examples") // This directory stands in for /usr/share/stellar/examples.
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$").FindAllStringSubmatch(page, -1) {
		if m[1] == "text" && len(steps) > 0 {
			steps[len(steps)-1].output = m[2]
			continue
		}
		if m[1] != "" {
			steps = append(steps, tutorialStep{where: inFile, script: m[2]})
			continue
		}
		where, script, _ := strings.Cut(strings.ReplaceAll(m[2], "/usr/share/stellar/examples", examples), "\n")
		steps = append(steps, tutorialStep{where: strings.TrimPrefix(where, "# "), script: script})
	}
	return steps
}

// showsOutput reports whether every expected line (want) appears in the actual output (out). The number of spaces
// between words is ignored, and … in an expected line matches any text.
func showsOutput(out, want string) bool {
	for line := range strings.Lines(want) {
		pattern := strings.ReplaceAll(strings.Join(strings.Fields(regexp.QuoteMeta(line)), " +"), "…", ".*")
		if strings.HasPrefix(line, " ") {
			pattern = " +" + pattern
		}
		if !regexp.MustCompile("(?m)^" + pattern + "$").MatchString(out) {
			return false
		}
	}
	return true
}
