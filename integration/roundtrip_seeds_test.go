//go:build release

package integration

import (
	"cmp"
	"os"
	"strconv"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/faults"
)

// TestRoundTripSeeds migrates ten randomly generated Docker hosts to Stellar and back. To generate other hosts, set
// STELLAR_SEED to a comma-separated list of seeds.
func TestRoundTripSeeds(t *testing.T) {
	t.Parallel()
	for text := range strings.SplitSeq(cmp.Or(os.Getenv(faults.EnvSeed), "1,2,3,4,5,6,7,8,9,10"), ",") {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("%s: %v", faults.EnvSeed, err)
		}
		t.Run(text, func(t *testing.T) { roundTrip(t, seed) })
	}
}
