// Package faults gives the tests with random faults their environment variables and their seed. When such a test
// fails, the package prints the command that replays the run.
package faults

import (
	"fmt"
	"os"
	"strconv"
	"strings"
)

// The environment of a run.
const (
	// EnvSeed is the seed of the run's random choices; none: 1.
	EnvSeed = "STELLAR_SEED"
	// EnvMode is the mode in which nodes attach: bridge, routed, or mixed, in which
	// every second node has a bridge; none: each test's own.
	EnvMode = "STELLAR_TEST_MODE"
	// EnvFastPath, if set, gives the hosts of netsetup's tests the fast path.
	EnvFastPath = "STELLAR_TEST_FAST_PATH"
	// EnvRace, when it is not empty, has the agents of whole nodes built with the race
	// detector. They need several times the processors' time.
	EnvRace = "STELLAR_TEST_RACE"
	// EnvNoContainerd2, if set, keeps tests from using containerd 2. The targets that CI runs set it.
	EnvNoContainerd2 = "STELLAR_TEST_NO_CONTAINERD_2"
)

// TB is the part of testing.TB that this package uses.
type TB interface {
	Helper()
	Name() string
	Failed() bool
	Logf(format string, args ...any)
	Fatalf(format string, args ...any)
	Cleanup(func())
}

// Seed returns the run's seed. When the test fails, it prints the command that
// repeats the run; pkg is its package, "./integration". The seed decides the
// choices of the test; what real processes do between them, it does not.
func Seed(t TB, pkg string) uint64 {
	t.Helper()
	seed := uint64(1)
	if s := os.Getenv(EnvSeed); s != "" {
		var err error
		if seed, err = strconv.ParseUint(s, 10, 64); err != nil {
			t.Fatalf("%s: %v", EnvSeed, err)
		}
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s", Replay(t.Name(), pkg, seed))
		}
	})
	return seed
}

// Replay is the line with the command that repeats a test's run.
func Replay(test, pkg string, seed uint64) string {
	name, _, _ := strings.Cut(test, "/")
	extra := ""
	for _, name := range []string{EnvMode, EnvRace, EnvNoContainerd2} {
		if is := os.Getenv(name); is != "" {
			extra += " " + name + "=" + is
		}
	}
	return fmt.Sprintf("replay: %s=%d%s go test -tags grpcnotrace,release -v -timeout 60m -run '^%s$' %s", EnvSeed, seed, extra, name, pkg)
}
