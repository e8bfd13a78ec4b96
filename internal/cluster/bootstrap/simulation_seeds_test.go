//go:build !race

package bootstrap

import (
	"testing"
	"testing/synctest"
)

const simulatedSeeds = 240

// TestOneClusterThroughFaults checks that a second cluster is never green, that the list decides the roles, and that the
// hints bring all machines into one cluster. Only one of fewer than three voters may need --replace.
func TestOneClusterThroughFaults(t *testing.T) {
	t.Parallel()
	layouts := []simLayout{byAddress, byHostName, bySharedName, onlySharedName}
	refounded, split := 0, 0
	for seed := range simulatedSeeds {
		synctest.Test(t, func(t *testing.T) {
			s := newSimulation(t, uint64(seed), layouts[seed%len(layouts)])
			if hasLateRecords := seed/len(layouts)%2 == 1; s.runFaults(hasLateRecords) {
				split++
			}
			if len(s.clusters) > 1 {
				refounded++
			}
		})
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
	if refounded == 0 || split == 0 {
		t.Error("no seed has led to a second cluster")
	}
	t.Logf("%d seeds, %d with a second founding, %d with two clusters after the faults", simulatedSeeds, refounded, split)
}
