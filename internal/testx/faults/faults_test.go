package faults

import "testing"

// TestReplay: the command names the test whole, not a part of it.
func TestReplay(t *testing.T) {
	t.Setenv(EnvSeed, "7")
	if seed := Seed(t, "./x"); seed != 7 {
		t.Errorf("seed %d", seed)
	}
	t.Setenv(EnvMode, "mixed")
	t.Setenv(EnvNoContainerd2, "1")
	want := "replay: STELLAR_SEED=7 STELLAR_TEST_MODE=mixed STELLAR_TEST_NO_CONTAINERD_2=1 " +
		"go test -tags grpcnotrace,release -v -timeout 60m -run '^TestFaultX$' ./x"
	if got := Replay("TestFaultX/with_a_part", "./x", 7); got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}
}
