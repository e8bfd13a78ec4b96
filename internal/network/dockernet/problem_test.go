package dockernet

import (
	"slices"
	"testing"
)

func TestMergeProblems(t *testing.T) {
	t.Parallel()
	checks := problems{
		"a": unconnectedProblem("a", "a"), "b": unconnectedProblem("b", "b"),
		"c": uncreatedProblem("c", "dockerd does not run", "start it"), "d": uncreatedProblem("d", "dockerd does not run", "start it"),
		"e": problemf("e has other settings"),
		"f": problemf("f is suspended").withCommand(connectCommand("f")), // The same command does not make it the same problem.
	}.checks()
	var got []string
	for _, c := range checks {
		got = append(got, c.Problem+" | "+c.Fix)
	}
	want := []string{
		"Docker's networks a, b do not reach other machines: they are not connected to their Stellar networks | stellar docker connect a b",
		"e has other settings | ",
		"f is suspended | stellar docker connect f",
		"the agent cannot create Docker's networks c, d: dockerd does not run | start it",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
