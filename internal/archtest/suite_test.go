package archtest

import (
	"go/build"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/tiers"
)

// TestFeatureTestsExist: `go test -run` ignores a name that matches nothing.
func TestFeatureTestsExist(t *testing.T) {
	t.Parallel()
	all, err := tiers.Find(root)
	if err != nil {
		t.Fatal(err)
	}
	list, err := os.ReadFile(filepath.Join(root, "integration/testdata/features.txt"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(list)) {
		name, _, _ := strings.Cut(strings.TrimSpace(line), " ")
		if name != "" && name != "#" && !slices.Contains(all, tiers.Test{Package: "./integration", Name: name, Tier: tiers.Default}) {
			t.Errorf("features.txt names %s, which is no test of ./integration without a build tag", name)
		}
	}
}

var (
	startsProgram = regexp.MustCompile(`exec\.Command(Context)?\(([\w.()]+, )?"[^"]+"`)
	callsNeed     = regexp.MustCompile(`\b(need\.(Root|Programs|Files)|testx\.(New|Start)\w+)\(`)
)

// TestSubprocessTestsAreNotCached: Go's test cache does not see what another program reads, so
// tests that start one must call package need, which keeps them out of the cache.
func TestSubprocessTestsAreNotCached(t *testing.T) {
	t.Parallel()
	all, err := tiers.Find(root)
	if err != nil {
		t.Fatal(err)
	}
	checked := map[string]bool{}
	for _, test := range all {
		if test.Tier != tiers.Default || checked[test.Package] {
			continue
		}
		checked[test.Package] = true
		p, err := build.ImportDir(filepath.Join(root, test.Package), 0)
		if err != nil {
			t.Fatal(err)
		}
		var source strings.Builder
		for _, name := range slices.Concat(p.TestGoFiles, p.XTestGoFiles) {
			text, err := os.ReadFile(filepath.Join(p.Dir, name))
			if err != nil {
				t.Fatal(err)
			}
			source.Write(text)
		}
		if start := startsProgram.FindString(source.String()); start != "" && !callsNeed.MatchString(source.String()) {
			t.Errorf("the tests of %s have %s…): call need.Programs", test.Package, start)
		}
	}
}
