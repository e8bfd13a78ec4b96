//go:build release

package agent

import "testing"

// TestSimulateLong is TestSimulate with 1,000 histories.
func TestSimulateLong(t *testing.T) { simulateSeeds(t, sampleSeeds(t, 1000)) }

// TestSimulationLong is TestSimulation with 200 seeds.
func TestSimulationLong(t *testing.T) { simulateEach(t, sampleSeeds(t, 200)) }
