//go:build release

package agent

import "testing"

// TestSimulateLong is TestSimulate with 10,000 histories. Run it without the race detector:
// a history has one goroutine.
func TestSimulateLong(t *testing.T) { simulateSeeds(t, sampleSeeds(t, 10_000)) }

// TestSimulationLong is TestSimulation with 1,000 seeds.
func TestSimulationLong(t *testing.T) { simulateEach(t, sampleSeeds(t, 1000)) }
