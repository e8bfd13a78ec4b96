//go:build release

package integration

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"

	"stellar.io/stellar/internal/testx/scenario"
)

// TestScenarioFixed is TestScenario with the fixed seeds that CI leaves out.
func TestScenarioFixed(t *testing.T) {
	runScenarios(t, scenario.Generate, scenario.FixedSeeds[scenario.SeedsInCI:])
}

// TestScenarioConnected is TestScenario with connected Docker networks. STELLAR_SEED replaces its fixed seeds.
func TestScenarioConnected(t *testing.T) {
	runScenarios(t, scenario.GenerateConnected, chosenSeeds(t, scenario.ConnectedSeeds))
}

// TestScenarioFresh is TestScenario with seeds that nobody has tried: 20, or STELLAR_SEEDS.
func TestScenarioFresh(t *testing.T) {
	count := 20
	if text := os.Getenv("STELLAR_SEEDS"); text != "" {
		var err error
		if count, err = strconv.Atoi(text); err != nil || count < 1 {
			t.Fatalf("STELLAR_SEEDS=%s is not a positive number", text)
		}
	}
	first := 1000 + rand.Uint64N(1e9)
	var seeds []uint64
	for i := range uint64(count) {
		seeds = append(seeds, first+i)
	}
	runScenarios(t, scenario.Generate, seeds)
}
