//go:build release

package agent

import "testing"

// TestSimulateMany is TestSimulate with 500 histories. Run it without the race detector:
// a history has one goroutine.
func TestSimulateMany(t *testing.T) { simulateSeeds(t, sampleSeeds(t, 500)) }
