package archtest

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/tiers"
)

var (
	quoted     = regexp.MustCompile("`([^`\n]+)`")
	isTest     = regexp.MustCompile(`^Test[A-Z]\w*$`)
	isMutation = regexp.MustCompile(`^[a-z]+(-[a-z]+)+$`)
)

// TestReliabilityIsHonest: every promise of docs/reliability.md has its row in
// testdata/README.md, which names tests and mutations that exist, and says truly whether CI runs one of the tests.
func TestReliabilityIsHonest(t *testing.T) {
	tests := testTiers(t)
	promises := rowsBelow(t, "docs/reliability.md", "| no. |", 3)
	proofs := rowsBelow(t, "testdata/README.md", "| promise |", 3)
	nightlyOnly := nightlyPromises(t)
	for number, cells := range proofs {
		if promises[number] == nil {
			t.Errorf("testdata/README.md proves %s, which docs/reliability.md does not promise", number)
		}
		named := quotedIn(cells[1], isTest)
		inCI := slices.ContainsFunc(named, func(name string) bool { return tests[name].RunsInCI() })
		atNight := slices.ContainsFunc(named, func(name string) bool { return tests[name] == tiers.Release })
		switch listed := slices.Contains(nightlyOnly, number); {
		case !inCI && !atNight:
			t.Errorf("no workflow runs a test of %s: it has %v", number, named)
		case !inCI && !listed:
			t.Errorf("CI runs no test of %s: it has %v", number, named)
		case inCI && listed:
			t.Errorf("testdata/README.md lists %s as an exception, but CI runs one of its tests", number)
		}
		for _, name := range named {
			if tests[name] == "" {
				t.Errorf("there is no %s", name)
			}
		}
		patches := quotedIn(cells[2], isMutation)
		if len(patches) == 0 {
			t.Errorf("under no mutation a test of %s was seen to fail", number)
		}
		for _, name := range patches {
			if _, err := os.Stat("../../testdata/mutations/" + name + ".patch"); err != nil {
				t.Errorf("there is no mutation %s", name)
			}
		}
	}
	for number := range promises {
		if proofs[number] == nil {
			t.Errorf("testdata/README.md does not say what proves %s of docs/reliability.md", number)
		}
	}
	if len(promises) < 10 {
		t.Errorf("%d promises: the table is not read", len(promises))
	}
}

// nightlyPromises returns the promises of which testdata/README.md says that only the nightly run tests them.
func nightlyPromises(t *testing.T) []string {
	t.Helper()
	text := strings.Join(readDocument(t, "testdata/README.md").lines, " ")
	exceptions := regexp.MustCompile(`CI runs at least one test of each row, except [^.]*`).FindString(text)
	return regexp.MustCompile(`\b[A-Z]\d+\b`).FindAllString(exceptions, -1)
}

// TestMutationsAreNamed: each patch belongs to a promise. Other bugs get a test, not a patch.
func TestMutationsAreNamed(t *testing.T) {
	var named []string
	for _, cells := range rowsBelow(t, "testdata/README.md", "| promise |", 3) {
		named = append(named, quotedIn(cells[2], isMutation)...)
	}
	for _, name := range mutations(t) {
		if !slices.Contains(named, name) {
			t.Errorf("no promise in testdata/README.md names the mutation %s", name)
		}
	}
}

// mutations returns the names of the patches in testdata/mutations.
func mutations(t *testing.T) (names []string) {
	t.Helper()
	patches, err := filepath.Glob(filepath.Join(root, "testdata/mutations/*.patch"))
	if err != nil || len(patches) < 50 {
		t.Fatalf("%d mutations, %v", len(patches), err)
	}
	for _, p := range patches {
		names = append(names, strings.TrimSuffix(filepath.Base(p), ".patch"))
	}
	return names
}

// rowsBelow returns the rows of all tables of a page whose head begins with head, by
// their first cell.
func rowsBelow(t *testing.T, path, head string, columns int) map[string][]string {
	t.Helper()
	rows, reading := map[string][]string{}, false
	for _, line := range readDocument(t, path).lines {
		switch {
		case !strings.HasPrefix(line, "|"):
			reading = false
			continue
		case strings.HasPrefix(line, head):
			reading = true
			continue
		case !reading || strings.HasPrefix(line, "|---"):
			continue
		}
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), "|")
		number := strings.TrimSpace(cells[0])
		if len(cells) != columns || rows[number] != nil {
			t.Errorf("%s: a row has %d cells and a number of its own: %s", path, columns, line)
			continue
		}
		rows[number] = cells
	}
	return rows
}

// testTiers returns the tier of each test of all packages, by name.
func testTiers(t *testing.T) map[string]tiers.Tier {
	t.Helper()
	all, err := tiers.Find(root)
	if err != nil {
		t.Fatal(err)
	}
	tests := map[string]tiers.Tier{}
	for _, test := range all {
		tests[test.Name] = test.Tier
	}
	return tests
}

func quotedIn(text string, like *regexp.Regexp) (names []string) {
	for _, m := range quoted.FindAllStringSubmatch(text, -1) {
		if like.MatchString(m[1]) && !slices.Contains(names, m[1]) {
			names = append(names, m[1])
		}
	}
	return names
}
