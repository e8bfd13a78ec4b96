// Command tierrun runs the tests that a build tag adds, each once and in a process of its
// own, and prints what they measured as one table. A skipped test fails the run.
//
//	tierrun -tier faults               the tagged tests of CI: `make test-faults`
//	tierrun -tier release              all other tagged tests: `make test-long`
//	tierrun -tier release -shard 1/6   a part of them: `make test-long SHARD=1/6`
//	tierrun -shard 1/16                a part of the long run of all TestFault…: `make test-faults-long SHARD=1/16`
//
// The long run is made of units, each a test with a seed or in its long form. A
// finished unit is noted under .cache/faults for the commit it ran on and not run
// again; a shard begins no unit that may outlast its hour and says what is left.
package main

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/internal/testx/faults"
	"stellar.io/stellar/internal/testx/tiers"
)

func main() {
	tier := flag.String("tier", "", "run the tests that the build `TAG` adds: faults or release")
	shard := flag.String("shard", "", "`I/N`: run the I-th of N parts of the tier, or without -tier of the long figures")
	race := flag.Bool("race", false, "use the race detector for the packages that gain from it")
	list := flag.Bool("list", false, "list the units and run nothing")
	atOnce := flag.Int("at-once", 2*runtime.NumCPU(), "run `N` tests at a time: they mostly wait")
	flag.Parse()
	if *atOnce < 1 || *tier == "" && *shard == "" {
		fmt.Fprintln(os.Stderr, "tierrun: give -tier, -shard or both; -at-once must be 1 or more")
		os.Exit(2)
	}
	if err := run(tiers.Tier(*tier), *shard, options{atOnce: *atOnce, race: *race, report: os.Getenv(envReport)}, *list); err != nil {
		fmt.Fprintln(os.Stderr, "tierrun:", err)
		os.Exit(1)
	}
}

func run(tier tiers.Tier, shard string, opts options, list bool) error {
	tests, err := find(".", tier)
	if err != nil {
		return err
	}
	if len(tests) == 0 {
		return fmt.Errorf("no tests in tier %q below the current directory", tier)
	}
	units := short(tests)
	l := &ledger{}
	if isLongRun := tier == ""; isLongRun {
		units = long(tests)
		if l, err = openLedger(filepath.Join(".cache", "faults", os.Getenv(faults.EnvMode))); err != nil {
			return err
		}
	}
	if shard != "" {
		if units, err = part(units, shard); err != nil {
			return err
		}
	}
	if list {
		for _, u := range units {
			fmt.Println(u)
		}
		return nil
	}
	return runAll(units, l, opts, os.Stdout)
}

// test is one of the suite.
type test struct {
	pkg  string // "./integration"
	name string
}

// find lists the tests of a tier. Without a tier it lists the tagged TestFault… of all tiers.
func find(root string, tier tiers.Tier) (tests []test, err error) {
	all, err := tiers.Find(root)
	for _, t := range all {
		isTagged := t.Tier == tiers.Faults || t.Tier == tiers.Release
		inLongRun := isTagged && strings.HasPrefix(t.Name, "TestFault")
		if t.Tier == tier || tier == "" && inLongRun {
			tests = append(tests, test{t.Package, t.Name})
		}
	}
	return tests, err
}

// unit is a run of one test.
type unit struct {
	test
	seed uint64 // 0: the test's own
	long bool
}

func (u unit) String() string {
	s := u.pkg + " " + u.name
	if u.seed != 0 {
		s += fmt.Sprintf(" seed %d", u.seed)
	}
	if u.long {
		s += " long"
	}
	return s
}

func (u unit) env() (env []string) {
	if u.seed != 0 {
		env = append(env, fmt.Sprintf("%s=%d", faults.EnvSeed, u.seed))
	}
	if u.long {
		env = append(env, faults.EnvLong+"=1")
	}
	if env != nil { // the long run has time for it
		env = append(env, faults.EnvRace+"=1")
	}
	return env
}

func short(tests []test) (units []unit) {
	for _, t := range tests {
		units = append(units, unit{test: t})
	}
	longFirst(units)
	return units
}

// round says how often a test runs for the long figures, each time with another seed.
type round struct {
	runs  int
	long  bool
	takes time.Duration // at most, beside another; 0: usual
}

// How long a unit may take when its round does not say it.
const (
	usual     = 6 * time.Minute
	usualLong = 20 * time.Minute
)

// rounds has the tests that run more than once, or otherwise than in their long form.
var rounds = map[string]round{
	"TestFaultKills":           {runs: 70}, // 30 kills each
	"TestFaultFollowersApart":  {runs: 20},
	"TestFaultPartitions":      {runs: 50, long: true, takes: 8 * time.Minute}, // each class twice
	"TestFaultSlowLinks":       {runs: 50},
	"TestFaultPauses":          {runs: 20}, // 10 pauses each
	"TestFaultRestarts":        {runs: 13}, // 4 of each
	"TestFaultContainerdAway":  {runs: 50, long: true, takes: 8 * time.Minute},
	"TestFaultClockJumps":      {runs: 20},
	"TestFaultEvents":          {runs: 10, takes: 10 * time.Minute},
	"TestFaultDiskTrouble":     {runs: 20},
	"TestFaultDiskHang":        {runs: 20},
	"TestFaultPowerLoss":       {runs: 20},
	"TestFaultCrashNode":       {runs: 50, takes: 10 * time.Minute},
	"TestFaultCrashFirstDay":   {runs: 50},
	"TestFaultCrashSequence":   {runs: 20},
	"TestFaultCrashForward":    {runs: 50},
	"TestFaultCrashJoin":       {runs: 50},
	"TestFaultDelays":          {runs: 50},
	"TestFaultErrors":          {runs: 50},
	"TestFaultNames":           {runs: 50}, // 20 changes each
	"TestFaultTunnel":          {runs: 10}, // 10 kills each
	"TestFaultHistoryChecker":  {runs: 1},  // judges the judge
	"TestFaultRegisterChecker": {runs: 1},
	"TestFaultRaft":            {runs: 100, long: true, takes: usual},
	"TestFaultBackupRestore":   {runs: 20},
}

// slow are the tests of CI that take longest. They begin first, so that none runs alone at the end.
var slow = []string{"TestScenario", "TestFirewallRecipes", "TestClusterRollingUpgrade"}

// takes is how long the unit may take at most.
func (u unit) takes() time.Duration {
	switch r := rounds[u.name]; {
	case r.takes > 0:
		return r.takes
	case u.long || slices.Contains(slow, u.name):
		return usualLong
	}
	return usual
}

func long(tests []test) (units []unit) {
	for _, t := range tests {
		r, ok := rounds[t.name]
		if !ok {
			units = append(units, unit{test: t, long: true})
		}
		for i := range r.runs {
			units = append(units, unit{test: t, seed: uint64(i + 1), long: r.long})
		}
	}
	return units
}

// part returns the i-th of n parts of units, for "i/n", those that take long first.
func part(units []unit, shard string) ([]unit, error) {
	var i, n int
	if _, err := fmt.Sscanf(shard, "%d/%d", &i, &n); err != nil || i < 1 || i > n || fmt.Sprintf("%d/%d", i, n) != shard {
		return nil, fmt.Errorf("shard %q is not I/N with 1 ≤ I ≤ N", shard)
	}
	var out []unit
	for k, u := range units {
		if k%n == i-1 {
			out = append(out, u)
		}
	}
	longFirst(out)
	return out, nil
}

// longFirst has nothing long begin when all else has ended.
func longFirst(units []unit) {
	slices.SortStableFunc(units, func(a, b unit) int { return cmp.Compare(b.takes(), a.takes()) })
}
