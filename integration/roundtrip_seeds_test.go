//go:build release

package integration

import (
	"fmt"
	"testing"
)

// TestRoundTripSeeds migrates ten randomly generated Docker hosts to Stellar and back. To generate other hosts, set
// STELLAR_SEED to a comma-separated list of seeds.
func TestRoundTripSeeds(t *testing.T) {
	t.Parallel()
	for _, seed := range chosenSeeds(t, tenSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { roundTrip(t, seed) })
	}
}

// TestRoundTripConnected connects and disconnects all networks of the same hosts, and allows no difference.
func TestRoundTripConnected(t *testing.T) {
	t.Parallel()
	for packages, seeds := range connectedSeeds {
		for _, seed := range chosenSeeds(t, seeds) {
			t.Run(fmt.Sprint(packages, "/", seed), func(t *testing.T) {
				t.Parallel()
				connectedRoundTrip(t, seed, packages)
			})
		}
	}
}
