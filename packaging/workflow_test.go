package packaging

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestWorkflowStages: GitHub's workflow runs the make targets that .ci/run does, and no others.
func TestWorkflowStages(t *testing.T) {
	t.Parallel()
	local := wordsOf(t, "../.ci/run", `(?m)^ *stage .*make ([a-z-]+)`)
	workflow := wordsOf(t, "../.github/workflows/ci.yml", `(?m)^ +stage: \[(.*)\]$|CI=true make ([a-z-]+)$`)
	if len(local) == 0 || !slices.Equal(local, workflow) {
		t.Errorf(".ci/run has the stages %q, and the workflow %q", local, workflow)
	}
}

// wordsOf returns the sorted words that the groups of pattern match in a file.
func wordsOf(t *testing.T, file, pattern string) (words []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1) {
		words = append(words, strings.Fields(strings.ReplaceAll(strings.Join(match[1:], " "), ",", " "))...)
	}
	slices.Sort(words)
	return words
}
