package dockernet

import (
	"slices"
	"testing"
)

func TestMergeProblems(t *testing.T) {
	t.Parallel()
	got := mergeProblems(map[string]string{
		"a": "a is plain" + connectHint("a"), "b": "b is plain" + connectHint("b"),
		"c": cannotCreate("c") + "dockerd does not run", "d": cannotCreate("d") + "dockerd does not run",
		"e": "e has other settings",
	})
	want := []string{
		"Docker's networks a, b do not reach other machines: they are not connected to their Stellar networks; type `stellar docker connect a b`",
		"e has other settings",
		"the agent cannot create Docker's networks c, d: dockerd does not run",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
