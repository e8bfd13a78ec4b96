package integration

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx/faults"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/scenario"
)

// TestScenario builds random clusters, lets events happen to them, and compares who reaches whom
// with the model (testdata/README.md). STELLAR_SEED replaces the fixed seeds.
func TestScenario(t *testing.T) {
	t.Parallel()
	runScenarios(t, scenario.Generate, chosenSeeds(t, scenario.FixedSeeds[:scenario.SeedsInCI]))
}

// chosenSeeds returns the comma-separated seeds of STELLAR_SEED, or the defaults if that variable is empty.
func chosenSeeds(t *testing.T, defaults []uint64) (seeds []uint64) {
	t.Helper()
	if os.Getenv(faults.EnvSeed) == "" {
		return defaults
	}
	for text := range strings.SplitSeq(os.Getenv(faults.EnvSeed), ",") {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("%s: %v", faults.EnvSeed, err)
		}
		seeds = append(seeds, seed)
	}
	return seeds
}

func runScenarios(t *testing.T, generate func(seed uint64, events int) scenario.Scenario, seeds []uint64) {
	need.Root(t)
	need.Programs(t, "go")
	var failed atomic.Bool
	for _, seed := range seeds {
		s, build := generate(seed, scenario.Events), ""
		if s.Start.Old {
			build = releasedProgram(t)
		}
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			if failed.Load() && flag.Lookup("test.failfast").Value.String() == "true" {
				t.Skip("-failfast") // package testing has started all parallel tests by now
			}
			t.Cleanup(func() { failed.CompareAndSwap(false, t.Failed()) })
			runScenario(t, seed, s, build)
		})
	}
}

// runScenario stops at the first step after which the cluster differs from the model.
func runScenario(t *testing.T, seed uint64, s scenario.Scenario, build string) {
	began, steps := time.Now(), []string{"0. set-up"}
	c := &scenarioCluster{t: t, seed: seed, world: s.Start, build: build}
	t.Cleanup(func() { // runs last, so that it follows the agents' logs
		if !t.Failed() {
			return
		}
		if err := c.firstDifference.Load(); err != nil {
			steps = append(steps, fmt.Sprint("first difference: ", *err))
		}
		test := "TestScenario"
		if s.Start.ConnectsBridges {
			test = "TestScenarioConnected"
		}
		t.Logf("seed %d failed in the last of these steps:\n%s\n%s\n%s", seed, s.Start, strings.Join(steps, "\n"), faults.Replay(test, "./integration", seed))
	})
	c.buildSites()
	defer c.saveLogs()
	c.form()
	c.verify(nil, c.observe(), scenario.Event{}, 0)
	c.wantFastPathUsed()
	t.Logf("set-up: %s", time.Since(began).Round(time.Second))
	for i, e := range s.Events {
		began, steps = time.Now(), append(steps, fmt.Sprintf("%d. %s", i+1, c.world.DescribeEvent(e)))
		c.step(e, i+1)
		t.Logf("%s: %s", steps[i+1], time.Since(began).Round(time.Second))
	}
	steps = append(steps, "a stray copy")
	c.startStrayCopy()
}

// step lets one event happen while a watcher probes what it must not change.
func (c *scenarioCluster) step(e scenario.Event, number int) {
	before, next := c.observe(), c.world.After(e)
	watcher := c.watch(invariants(before, before, next, e, number))
	defer watcher.stop()
	c.cause(e, next)
	c.world = next
	after := c.observe()
	watcher.replace(invariants(before, after, next, e, number))
	c.verify(before, after, e, number)
	watcher.stop()
	c.wantNoLeaks(after, number)
	if c.t.Failed() {
		c.t.FailNow()
	}
}

// saveLogs keeps the whole logs of a failed run's agents, for `go test -artifacts`.
func (c *scenarioCluster) saveLogs() {
	if !c.t.Failed() {
		return
	}
	for _, m := range c.nodes {
		text, err := os.ReadFile(m.log)
		if err == nil {
			err = os.WriteFile(filepath.Join(c.t.ArtifactDir(), m.name+".log"), text, 0o644)
		}
		if err != nil {
			c.t.Log(err)
		}
	}
}

// wantFastPathUsed checks that the probes of the first world have tested the fast path where it applies.
func (c *scenarioCluster) wantFastPathUsed() {
	w := c.world
	for _, i := range w.Members() {
		if !w.Nodes[i].FastPath {
			continue
		}
		check, packets := c.nodes[i].fastPath()
		c.t.Logf("fast path of %s: %s", w.Nodes[i].Name, check.Reason)
		if check.State != api.OK || packets == 0 && w.HasNeighbors(i) {
			c.t.Errorf("the fast path of %s is %s: %s", w.Nodes[i].Name, check.State, check.Reason)
		}
	}
}
