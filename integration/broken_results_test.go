//go:build release

package integration

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/broken"
)

const (
	brokenDoc = brokenDir + "/results.md"
	// updateDocs has TestBroken write brokenDoc.
	updateDocs = "STELLAR_UPDATE_DOCS"
)

const brokenDocHead = `<!-- Made by TestBroken of integration. -->
# Broken set-ups

%d set-ups that are broken on purpose, the first cause that ` + "`stellar check` and `stellar trace`" + ` name, and whether the test has run its fix.
` + "`STELLAR_UPDATE_DOCS=1 go test -tags grpcnotrace,release -timeout 45m -run '^TestBroken$' ./integration`" + ` makes this page.
With ` + "`-run '^TestBroken$/NAME'`" + `, it updates only the rows of those set-ups.

**%d right, %d silent, %d wrong. %d healthy set-ups: nothing is found in any.**

**The fixes of %d set-ups are run. Those of %d are prose, and the bed cannot run those of %d.**

The test does not type a command whose cell is empty. A dash means that the command names no cause.

| set-up | what is broken | right cause | check | trace | verdict | fix |
|---|---|---|---|---|---|---|
`

// row returns the outcome's line in the table of brokenDoc.
func (o outcome) row() string {
	cell := func(command string) string {
		code, typed := o.by[command]
		switch {
		case !typed:
			return ""
		case code == "":
			return "–"
		}
		return "`" + code + "`"
	}
	var fix string
	switch {
	case o.failed:
		fix = "failed"
	case len(o.run) > 0 && len(o.prose) > 0:
		fix = fmt.Sprintf("run for %s; prose for %s: %s", o.run[0], o.prose[0], o.setup.Prose)
	case len(o.run) > 0:
		fix = "run"
	case len(o.prose) > 0:
		fix = "prose: " + o.setup.Prose
	default:
		fix = "not run: " + o.setup.NotRun
	}
	return fmt.Sprintf("| `%s` | %s | `%s` | %s | %s | %s | %s |\n", o.setup.Name, o.setup.About, o.setup.Code, cell("check"), cell("trace"), o.verdict(), fix)
}

// writeBrokenDoc writes the outcomes. A set-up that has not run keeps its row.
func writeBrokenDoc(t *testing.T, list broken.List, outcomes []outcome) {
	t.Helper()
	old, err := os.ReadFile(brokenDoc)
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]string{} // by the name of the set-up
	for line := range strings.Lines(string(old)) {
		if rest, isRow := strings.CutPrefix(line, "| `"); isRow {
			name, _, _ := strings.Cut(rest, "`")
			rows[name] = line
		}
	}
	for _, o := range outcomes {
		rows[o.setup.Name] = o.row()
	}
	var table string
	for _, s := range list.Broken {
		table += rows[s.Name]
	}
	count := func(cell string) int { return strings.Count(table, "| "+cell) }
	page := fmt.Sprintf(brokenDocHead, len(list.Broken), count("right |"), count("silent |"), count("wrong |"), len(list.Healthy),
		count("right | run"), count("right | prose"), count("right | not run"))
	page += table + "\n## Healthy set-ups\n\n| set-up | what is there |\n|---|---|\n"
	for _, s := range list.Healthy {
		page += fmt.Sprintf("| `%s` | %s |\n", s.Name, s.About)
	}
	if err := os.WriteFile(brokenDoc, []byte(page), 0o644); err != nil {
		t.Fatal(err)
	}
}
