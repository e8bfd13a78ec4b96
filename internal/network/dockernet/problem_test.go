package dockernet

import (
	"slices"
	"testing"
)

func TestMergeProblems(t *testing.T) {
	t.Parallel()
	got := problems{
		"a": unconnectedProblem("a", "a"), "b": unconnectedProblem("b", "b"),
		"c": uncreatedProblem("c", "dockerd does not run"), "d": uncreatedProblem("d", "dockerd does not run"),
		"e": {message: "e has other settings"},
		"f": {message: "f is suspended" + connectHint("f")}, // The same command does not make it the same problem.
	}.messages()
	want := []string{
		"Docker's networks a, b do not reach other machines: they are not connected to their Stellar networks; type `stellar docker connect a b`",
		"e has other settings",
		"f is suspended; type `stellar docker connect f`",
		"the agent cannot create Docker's networks c, d: dockerd does not run",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
