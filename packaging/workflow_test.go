package packaging

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/tiers"
)

const (
	ciWorkflow      = "../.github/workflows/ci.yml"
	nightlyWorkflow = "../.github/workflows/nightly.yml"
)

// TestWorkflowStages: GitHub's workflow runs the make targets that .ci/run does, and no others.
func TestWorkflowStages(t *testing.T) {
	t.Parallel()
	local := wordsOf(t, "../.ci/run", `(?m)^ *stage .*make ([a-z-]+)`)
	workflow := wordsOf(t, ciWorkflow, `(?m)^ +stage: \[(.*)\]$|CI=true make ([a-z-]+)$`)
	if len(local) == 0 || !slices.Equal(local, workflow) {
		t.Errorf(".ci/run has the stages %q, and the workflow %q", local, workflow)
	}
}

// TestNightlyParts checks that the scheduled workflow runs the targets of `make test-nightly`, and no others.
func TestNightlyParts(t *testing.T) {
	t.Parallel()
	local := wordsOf(t, "../Makefile", `(?m)^NIGHTLY := (.*)$`)
	workflow := slices.Compact(wordsOf(t, nightlyWorkflow, `(?m)^ +- (test[a-z-]*)`))
	if len(local) == 0 || !slices.Equal(local, workflow) {
		t.Errorf("`make test-nightly` has the parts %q, and the workflow %q", local, workflow)
	}
	if len(wordsOf(t, nightlyWorkflow, `(?m)^  schedule:\n +- cron: (.*)$`)) == 0 {
		t.Error("the nightly workflow has no schedule")
	}
}

// TestWorkflowsRunEachTier checks that a workflow runs all tests of each tier, except the tier of the virtual machines.
// CI's workflow must run the tiers that claim so.
func TestWorkflowsRunEachTier(t *testing.T) {
	t.Parallel()
	need.Programs(t, "make", "go")
	ci := commandsOf(t, wordsOf(t, ciWorkflow, `(?m)^ +stage: \[(.*)\]$`))
	nightly := commandsOf(t, matchesOf(t, nightlyWorkflow, `(?m)^ +- (test.*)$`))
	tests, err := tiers.Find("..")
	if err != nil || len(tests) == 0 {
		t.Fatalf("found %d tests: %v", len(tests), err)
	}
	examples := map[tiers.Tier]tiers.Test{}
	for _, test := range tests {
		examples[test.Tier] = test
	}
	delete(examples, tiers.Kernels)
	for tier, test := range examples {
		workflow, commands := nightlyWorkflow, nightly
		if tier.RunsInCI() {
			workflow, commands = ciWorkflow, ci
		}
		if !runsTier(commands, tier) {
			t.Errorf("%s does not run the whole tier %s, which has %s in %s; it runs:\n%s", workflow, tier, test.Name, test.Package, commands)
		}
	}
}

// commandsOf returns the commands that make would run in CI for each job that tests. A job is a target with its variables.
func commandsOf(t *testing.T, jobs []string) string {
	t.Helper()
	var commands strings.Builder
	for _, job := range jobs {
		if !strings.HasPrefix(job, "test") {
			continue
		}
		// Even a dry run executes the lines that call make, so GIVE_CACHE must change no owner.
		cmd := exec.Command("make", append([]string{"--dry-run", "--directory", "..", "GIVE_CACHE=true"}, strings.Fields(job)...)...)
		// The make that has started this test must not pass on its flags and variables.
		cmd.Env = append(os.Environ(), "CI=true", "MAKEFLAGS=", "SHARD=")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", cmd, err, out)
		}
		commands.Write(out)
	}
	return commands.String()
}

// runsTier reports whether the commands together run all tests of a tier.
func runsTier(commands string, tier tiers.Tier) bool {
	has := func(pattern string) bool { return regexp.MustCompile(`(?m)` + pattern).MatchString(commands) }
	if tier == tiers.Default {
		features := regexp.MustCompile(`testplan all \./integration -- .* -run ('.*')`).FindStringSubmatch(commands)
		runsOtherNodes := features != nil && has(`-skip `+regexp.QuoteMeta(features[1])+` \./integration$`)
		runsPackages := has(`testplan all .* list \./\.\.\. \| grep -v '/integration\$'\) -- `)
		return runsOtherNodes && runsPackages
	}
	tierrun := `tierrun .*-tier ` + string(tier)
	if has(tierrun + ` *$`) {
		return true
	}
	shards := len(regexp.MustCompile(tierrun+` -shard `).FindAllString(commands, -1))
	for shard := 1; shard <= shards; shard++ {
		if !has(fmt.Sprintf(`%s -shard %d/%d$`, tierrun, shard, shards)) {
			return false
		}
	}
	return shards > 0
}

// wordsOf returns the sorted words that the groups of pattern match in a file.
func wordsOf(t *testing.T, file, pattern string) (words []string) {
	t.Helper()
	for _, match := range matchesOf(t, file, pattern) {
		words = append(words, strings.Fields(strings.ReplaceAll(match, ",", " "))...)
	}
	slices.Sort(words)
	return words
}

// matchesOf returns for each match of pattern in a file the texts of its groups, joined by spaces.
func matchesOf(t *testing.T, file, pattern string) (matches []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1) {
		matches = append(matches, strings.Join(match[1:], " "))
	}
	return matches
}
