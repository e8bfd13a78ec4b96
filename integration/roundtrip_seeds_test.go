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

// TestRoundTripSeeds moves ten generated Docker hosts into Stellar and back. STELLAR_SEED replaces the seeds.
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
