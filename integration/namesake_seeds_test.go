//go:build release

package integration

import (
	"fmt"
	"testing"
)

// TestNamesakeSeeds compares ten pairs of generated hosts with plain Docker. STELLAR_SEED replaces the seeds.
func TestNamesakeSeeds(t *testing.T) {
	t.Parallel()
	for _, seed := range chosenSeeds(t, tenSeeds) {
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			t.Parallel()
			runNamesakes(t, seed)
		})
	}
}
