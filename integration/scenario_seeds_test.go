//go:build release

package integration

import (
	"testing"

	"stellar.io/stellar/internal/testx/scenario"
)

// TestScenarioFixed is TestScenario with the fixed seeds that CI leaves out.
func TestScenarioFixed(t *testing.T) {
	t.Parallel()
	runScenarios(t, scenario.Generate, scenario.FixedSeeds[scenario.SeedsInCI:])
}

// TestScenarioConnected is TestScenario with connected Docker networks. STELLAR_SEED replaces its fixed seeds.
func TestScenarioConnected(t *testing.T) {
	t.Parallel()
	runScenarios(t, scenario.GenerateConnected, chosenSeeds(t, scenario.ConnectedSeeds))
}
